// Precedes each of the users' files, whose functions are compiled to call this first. The server thus
// learns which extension a statement has used. DQLITED_FILE is the file's name.
void dqlited_enter(const char *file);

__attribute__((used, no_instrument_function)) static void __cyg_profile_func_enter_bare(void) {
  dqlited_enter(DQLITED_FILE);
}
