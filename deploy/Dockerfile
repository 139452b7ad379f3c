# syntax=docker/dockerfile:1
# Build from the repository's root:
#
#     docker build -f deploy/Dockerfile -t stead:0.1.0 .
#
# The node runs without privileges and writes only to /data, so the root file system may be
# read-only:
#
#     docker run --read-only --cap-drop ALL --stop-timeout 60 -v stead-data:/data \
#         -p 127.0.0.1:8080:8080 stead:0.1.0
#
# Both stages have the same version of Debian, and so of the C library.

FROM rust:1.95-slim-bookworm AS build
# For librdkafka and OpenSSL in stead-connect. Debian keeps only the newest version of a package.
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install --yes --no-install-recommends cmake g++ make perl \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
# The first build takes minutes, mostly for wasmtime.
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/source/target \
    cargo build --profile dist --locked --package stead --bin stead \
    && cargo build --profile dist --locked --package stead-connect --features vendored \
    && cp target/dist/stead target/dist/stead-connect /

FROM debian:bookworm-slim
COPY --from=build --chmod=0755 /stead /stead-connect /usr/local/bin/
# librdkafka has no certificate authorities of its own.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# A new volume inherits the owner of this directory.
RUN install --directory --owner=65532 --group=65532 --mode=0700 /data
USER 65532:65532
WORKDIR /data
# By default, the admin API is reachable only inside the container,
# for example with `docker exec … stead ls`.
ENV STEAD_NODE_DATA=/data \
    STEAD_INGRESS_LISTEN=0.0.0.0:8080
VOLUME /data
EXPOSE 8080 8081 8082/tcp 8082/udp 8083
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/local/bin/stead"]
CMD ["node"]
