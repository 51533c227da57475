# The mutants that no test can kill, because they change nothing observable, or only speed.
# `npm run mutate` prints an entry for each new survivor. An id stays valid until its line is edited.
