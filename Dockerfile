# An image that holds only the binary, the public CAs and the time zones: docker build -t ayder .
#
# Container engines block io_uring by default, and the server then falls back to epoll.
# deploy/seccomp.json allows it: docker run --security-opt seccomp=deploy/seccomp.json …

FROM golang:1.27-bookworm AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# Without --build-arg VERSION=…, the program has the version that its source names. Even an empty variable would override that.
ARG VERSION=
ARG REVISION=
RUN [ -n "$VERSION" ] || unset VERSION; make build
# A new volume takes the mode of its mount point, so 1777 lets it work with any --user.
RUN mkdir -p /image/data /image/tmp && chmod 1777 /image/data /image/tmp && cp bin/ayder /image/ayder
# Push needs the public CAs for https.
RUN roots=/etc/ssl/certs/ca-certificates.crt; [ ! -e $roots ] || cp --parents $roots /image
# Schedules need current time zones, and those of Go and of its image can be a year old.
# Without --error-on, apt reports success when it reaches no mirror.
RUN apt-get update -qq --error-on=any && DEBIAN_FRONTEND=noninteractive apt-get install -qqy tzdata || \
	echo 'WARNING: the time zones could not be updated' >&2
RUN zones=/usr/share/zoneinfo; [ ! -e $zones ] || cp -RP --parents $zones /image; rm -rf /image$zones/right

# Makes the certificates for mutual TLS between cluster nodes; deploy/compose-cluster.yml runs it first.
FROM build AS certs
RUN mkdir -m 1777 /run/certs && chown 65532:65532 /run/certs
USER 65532:65532
VOLUME /run/certs
ENTRYPOINT ["/image/ayder", "certs", "--dir", "/run/certs"]

FROM scratch
COPY --from=build --chown=65532:65532 /image/ /
USER 65532:65532
# AYDER_LISTEN would override the PORT of a hosting platform.
ENV AYDER_LISTEN_DEFAULT=:1109 AYDER_DATA_DIR=/data
VOLUME /data
EXPOSE 1109
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s --retries=3 CMD ["/ayder", "health"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["/ayder"]
CMD ["serve"]
