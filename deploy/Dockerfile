# The image for coordinators, workers and the lockstep command: one static binary
# without an operating system, run by an unprivileged user. This file builds from
# source; deploy/Dockerfile.binary makes the same image from a binary that
# `make image` built on the host. The public root certificates are built into the
# binary; to trust others instead, mount them and set SSL_CERT_FILE.
FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X github.com/lockstep-ml/lockstep/internal/base/buildinfo.version=${VERSION}" -o /lockstep ./cmd/lockstep
RUN deploy/rootfs.sh /rootfs

FROM scratch
COPY --from=build --chown=65532:65532 /rootfs /
COPY --from=build /lockstep /lockstep
USER 65532:65532
ENV HOME=/home/lockstep
VOLUME /var/lib/lockstep
ENTRYPOINT ["/lockstep"]
