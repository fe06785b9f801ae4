# The Writ image. Build it from the repository's root:
#   docker build -f deploy/docker/Dockerfile -t writ:0.5.0 .
# `deploy/docker/build` sets ORIGIN=prebuilt to package an existing binary instead.
ARG ORIGIN=source

FROM rust:1.100-bookworm AS source
WORKDIR /src
COPY . .
# For `writ version`. The context has no .git: pass --build-arg WRIT_COMMIT=$(git rev-parse HEAD).
ARG WRIT_COMMIT
RUN cargo build --release --locked -p writ && deploy/docker/rootfs target/release/writ /rootfs

FROM scratch AS prebuilt
COPY . /rootfs

FROM ${ORIGIN} AS origin

FROM scratch
LABEL org.opencontainers.image.title="Writ" \
      org.opencontainers.image.description="A distributed identity store with the AWS IAM and STS APIs" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=origin /rootfs /
# Docker gives a new named volume the owner of the directory that it covers.
COPY --from=origin --chown=65532:65532 /rootfs/var/empty /var/lib/writ
COPY --from=origin --chown=65532:65532 /rootfs/var/empty /var/backups/writ
USER 65532:65532
# The data is below the mount point, which may belong to root and may contain lost+found.
ENV WRIT_DATA_DIR=/var/lib/writ/data \
    WRIT_LISTEN_AWS=0.0.0.0:7400 \
    WRIT_LISTEN_GRPC=0.0.0.0:7401 \
    WRIT_LISTEN_OPS=0.0.0.0:7402 \
    WRIT_LOG_FORMAT=json
EXPOSE 7400 7401 7402
HEALTHCHECK --interval=5s --timeout=5s --start-period=5m CMD ["/usr/bin/writ", "health"]
ENTRYPOINT ["/usr/bin/writ"]
CMD ["server"]
