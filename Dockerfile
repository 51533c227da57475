# The container image of dqlited: docker build --tag dqlited .
# Other base images have to be as new as Debian 12, with Node.js 20.19 or newer and npm, and with cargo and a C compiler.
ARG NODE=docker.io/library/node:26-trixie-slim
ARG RUST=docker.io/library/rust:1-slim-trixie
# Debian 12 has the compiler and C library with which releases build SQLite.
ARG SQLITE_BUILDER=docker.io/library/rust:1-slim-bookworm

FROM ${NODE} AS node

# Builds the addon and the SQLite extension.
FROM ${RUST} AS addon
COPY --from=node /usr/local/bin/node /usr/local/bin/node
WORKDIR /build/native-aio
COPY native-aio .
RUN node build.mjs

# Builds the engine sqlite-full.
FROM ${SQLITE_BUILDER} AS sqlite
RUN apt-get update \
 && apt-get install --yes --no-install-recommends clang-19 lld-19 wasi-libc libclang-rt-19-dev-wasm32 libatomic1
COPY --from=node /usr/local/bin/node /usr/local/bin/node
WORKDIR /build
COPY scripts/sqlite.mjs scripts/
COPY scripts/build/sqlite-full.mjs scripts/build/
COPY sqlite-full sqlite-full
RUN node scripts/sqlite.mjs

# Compiles the program, and installs the packages that it needs at run time.
FROM node AS program
WORKDIR /build
COPY package.json package-lock.json .npmrc ./
COPY packages/client/package.json packages/client/
COPY packages/console/package.json packages/console/
RUN npm install --no-save --ignore-scripts
COPY tsconfig.json ./
COPY scripts/*.mjs scripts/
COPY scripts/build scripts/build
COPY src src
COPY packages packages
RUN npm run build && npm prune --omit=dev --ignore-scripts

FROM node
WORKDIR /opt/dqlited
COPY --from=program /build/package.json ./
COPY --from=program /build/node_modules node_modules
COPY --from=program /build/dist dist
COPY --from=program /build/packages/console/dist packages/console/dist
COPY --from=addon /build/native-aio/index.js /build/native-aio/package.json /build/native-aio/LICENSES native-aio/
COPY --from=addon /build/native-aio/*.node /build/native-aio/*.so /build/native-aio/*.bin native-aio/
COPY --from=sqlite /build/sqlite-full/sqlite-full.wasm /build/sqlite-full/LICENSES sqlite-full/
COPY LICENSE ./
COPY bin bin
# A volume takes its owner from the folder in the image. 1000 is the user "node" of the base image.
RUN ln -s /opt/dqlited/bin/dqlited /usr/local/bin/dqlited \
 && install -d -o 1000 -g 1000 -m 0700 /var/lib/dqlited /var/lib/dqlited-tls /var/cache/dqlited

USER 1000:1000
# The server finds its own address in DQLITED_CLUSTER. It needs certificates in /var/lib/dqlited-tls, or DQLITED_INSECURE=true on a
# network that only trusted machines reach.
# The server keeps its compiled program in CACHE_DIRECTORY, so that it starts faster after the first time.
# [::] accepts both IPv4 and IPv6.
ENV NODE_ENV=production CACHE_DIRECTORY=/var/cache/dqlited DQLITED_DATA_DIR=/var/lib/dqlited DQLITED_LISTEN=[::]:9001
VOLUME /var/lib/dqlited /var/lib/dqlited-tls
EXPOSE 9001
# The same as /readyz over HTTP: the server leads or knows a leader, and keeps up.
HEALTHCHECK --interval=10s --timeout=10s --start-period=60s CMD ["dqlited", "health"]
ENTRYPOINT ["dqlited"]
CMD ["start"]
