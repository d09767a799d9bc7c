# All images of Cask, one target each:
#
#   docker build --target operator -t cask-operator .
#
# targets: operator csi target replica ioc mover nfs smb. The programs are compiled in
# the stage "compiled"; with --build-arg PROGRAMS=prebuilt those of `make build` in
# bin/ are taken instead, as hack/images.sh does.
ARG PROGRAMS=compiled
# Debian's tools are installed by apt. A release has them unpacked in tools/.
ARG TOOLS=installed

FROM docker.io/library/golang:1.26-bookworm AS compiled
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=dev
RUN make build VERSION="$VERSION" && mv bin /bin-out

FROM scratch AS prebuilt
COPY bin/ /bin-out/

FROM ${PROGRAMS} AS programs

# Static programs run from nothing, as a user without a name.
FROM scratch AS operator
COPY --from=programs /bin-out/cask-operator /cask-operator
USER 65532:65532
ENTRYPOINT ["/cask-operator"]

FROM scratch AS target
COPY --from=programs /bin-out/cask-target /cask-target
USER 65532:65532
ENTRYPOINT ["/cask-target"]

FROM scratch AS mover
COPY --from=programs /bin-out/cask-mover /cask-mover
USER 65532:65532
ENTRYPOINT ["/cask-mover"]

# It contains ZFS: see NOTICE.
FROM scratch AS replica
LABEL org.opencontainers.image.licenses="Apache-2.0 AND CDDL-1.0"
COPY --from=programs /bin-out/cask-replica /cask-replica
USER 65532:65532
ENTRYPOINT ["/cask-replica"]

# The CSI plugin runs mkfs, fsck, mount, blkid and losetup on the node. What only
# xfs_scrub needs, more than half of what is installed, is removed.
FROM docker.io/library/debian:bookworm-slim AS installed
RUN apt-get update -q \
 && apt-get install -y -q --no-install-recommends e2fsprogs xfsprogs util-linux mount \
 && dpkg --purge --force-depends libicu72 $(dpkg-query -W -f '${Package} ' '*python3*') \
 && mkfs.xfs -V && mkfs.ext4 -V && blkid -V && mount -V \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/cache/debconf/* /var/log/*

# The IO container also needs one program each of two large packages, and their libraries.
FROM installed AS installed-ioc
RUN apt-get update -q && cd /tmp \
 && apt-get download -q qemu-system-common smartmontools libaio1 libfuse3-3 libglib2.0-0 libnuma1 liburing2 \
 && dpkg -i lib*.deb \
 && dpkg-deb --fsys-tarfile qemu*.deb | tar -x -C / ./usr/bin/qemu-storage-daemon ./usr/share/doc/qemu-system-common/copyright \
 && dpkg-deb --fsys-tarfile smart*.deb | tar -x -C / ./usr/sbin/smartctl ./usr/share/doc/smartmontools/copyright \
 && qemu-storage-daemon --version && smartctl --version \
 && rm -rf /tmp/* /var/lib/apt/lists/* /var/cache/apt/* /var/log/*

FROM scratch AS unpacked
COPY tools/ /
ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin

FROM ${TOOLS} AS csi
COPY --from=programs /bin-out/cask-csi /cask-csi
ENTRYPOINT ["/cask-csi"]

FROM unpacked AS unpacked-ioc

# The IO container is root: it gives extents to their replicas by chown.
FROM ${TOOLS}-ioc AS ioc
COPY --from=programs /bin-out/cask-ioc /cask-ioc
ENTRYPOINT ["/cask-ioc"]

# The servers of a share are Debian 13's. They are unpacked, not installed: see NOTICE.
FROM docker.io/library/debian:bookworm-slim AS share-scripts
COPY hack/lib.sh hack/debian.sh hack/share-root.sh /hack/

FROM share-scripts AS nfs-root
RUN root=$(/hack/share-root.sh nfs) && mv "$root" /tools

FROM share-scripts AS smb-root
RUN root=$(/hack/share-root.sh smb) && mv "$root" /tools

FROM scratch AS installed-nfs
COPY --from=nfs-root /tools/ /

FROM scratch AS installed-smb
COPY --from=smb-root /tools/ /

FROM unpacked AS unpacked-nfs

FROM unpacked AS unpacked-smb

# Both servers are root: they act as the users of their clients.
FROM ${TOOLS}-nfs AS nfs
LABEL org.opencontainers.image.licenses="Apache-2.0 AND LGPL-3.0-or-later"
ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin
COPY --from=programs /bin-out/cask-share /cask-share
ENTRYPOINT ["/cask-share"]

FROM ${TOOLS}-smb AS smb
LABEL org.opencontainers.image.licenses="Apache-2.0 AND GPL-3.0-or-later"
ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin
COPY --from=programs /bin-out/cask-share /cask-share
ENTRYPOINT ["/cask-share"]
