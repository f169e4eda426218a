# To build the image, run this in the root of the repository: docker build -f deploy/Dockerfile -t pawl .
FROM node:26-slim AS build
WORKDIR /build
COPY package.json package-lock.json tsconfig.json tsconfig.build.json ./
COPY bin bin
COPY dashboard dashboard
COPY packages packages
COPY scripts scripts
COPY src src
RUN npm ci --ignore-scripts
RUN npm pack
# Installs the server and the drivers of all stores, without the build tools.
RUN npm install --prefix /app --ignore-scripts --omit=dev ./pawl-*.tgz @grpc/grpc-js@1 ioredis@6 mongodb@8 mysql2@3 pg@8

FROM node:26-slim
# Node cannot reap the orphans that a command of pawl run leaves, so process 1 is an init.
RUN apt-get update && apt-get install -y --no-install-recommends tini && rm -rf /var/lib/apt/lists/*
COPY --from=build /app/node_modules /app/node_modules
RUN install -d -o node -g node /data
USER node
VOLUME /data
# Other machines can reach the address 0.0.0.0. So the server starts only with PAWL_AUTH or with the option --insecure.
ENV NODE_ENV=production PAWL_HOST=0.0.0.0 XDG_STATE_HOME=/data
EXPOSE 7295
ENTRYPOINT ["tini", "--", "node", "/app/node_modules/pawl/bin/pawl.js"]
CMD ["serve"]
