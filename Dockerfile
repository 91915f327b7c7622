# One node of mini-dynamo. compose.yaml starts three of them.

FROM node:26-trixie-slim AS build
WORKDIR /app
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
COPY . .
RUN npm run build

FROM node:26-trixie-slim
# All but the first as for any node that the program starts itself (src/program/process-flags.ts).
ENV NODE_ENV=production MALLOC_MMAP_THRESHOLD_=131072 MALLOC_ARENA_MAX=1 GLIBC_TUNABLES=glibc.malloc.hugetlb=1
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/app/deploy/image
WORKDIR /app
# `init` copies scripts from deploy.
COPY deploy deploy
COPY --from=build /app/dist dist
# Loaded only if tracing is enabled.
COPY --from=build /app/node_modules/@opentelemetry node_modules/@opentelemetry
COPY package.json LICENSE nodes.json nodes.docker.json ./
COPY bin bin
# A named volume takes over the owner of the folder it is mounted on.
RUN mkdir /data && chown node:node /data
# The user `node`, by number, because Kubernetes cannot check `runAsNonRoot` against a name.
USER 1000
VOLUME /data
EXPOSE 9001
HEALTHCHECK --interval=10s --timeout=10s --start-period=30s --retries=3 \
  CMD ["node", "bin/mini-dynamo.mjs", "health", "--in", "/data"]
ENTRYPOINT ["node", "bin/mini-dynamo.mjs"]
# Without a host, the node listens on IPv6 and IPv4, or on IPv4 alone where there is no IPv6.
CMD ["serve", "--listen", ":9001", "--data-dir", "/data"]
