# The image of `make image`, for those who have a container engine; also for other architectures:
#   docker buildx build --platform linux/arm64 --tag zen-fabric .
FROM rust:1.95.0-slim-bookworm AS build
# The image's own, without the components that only developers need.
ENV RUSTUP_TOOLCHAIN=1.95.0
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates cmake g++ make
WORKDIR /src
COPY . .
RUN cargo build --profile dist --locked --bin zen-fabric && \
    ZEN_FABRIC_BINARY=target/dist/zen-fabric tools/image.sh --root /image

FROM scratch
COPY --from=build /image /
ENV PATH=/usr/local/bin SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt MIMALLOC_ALLOW_THP=0
USER 65532:65532
ENTRYPOINT ["/zen-fabric"]
