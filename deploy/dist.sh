#!/usr/bin/env bash
# Makes the files of a release in dist/release: an archive and a wheel for each platform, Debian
# packages and SHA256SUMS. The same commit and Go version give the same bytes, on any machine.
#
#	deploy/dist.sh [OS/ARCH…]     default: all platforms
#
# Needs GNU tar, zip, dpkg-deb and Python 3.14 or newer. DEB_COMPRESSION=none saves most of the time.
set -euo pipefail
cd "$(dirname "$0")/.."
version=${VERSION:-$(deploy/version.sh)}
version=${version#v}
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)} CGO_ENABLED=0 GOFLAGS=-buildvcs=false TZ=UTC LC_ALL=C
umask 022
out=$PWD/dist/release
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
rm -rf "$out" && mkdir -p "$out"

# licences prints the licences of all modules in the program.
licences() {
	go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/lockstep | sort -u |
		while read -r path version dir; do
			printf '\n=== %s %s\n\n' "$path" "$version"
			cat "$dir"/LICENSE* "$dir"/NOTICE* 2>/dev/null || true
		done
	printf '\n=== Go\n\n'
	cat "$(go env GOROOT)/LICENSE"
}

# archive DIR makes DIR.tar.gz or, for Windows, DIR.zip.
archive() {
	find "$work/$1" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
	case $1 in
	*windows*) (cd "$work" && find "$1" -type f | sort | zip -X -q "$out/$1.zip" -@) ;;
	*) tar -C "$work" --sort=name --format=ustar --owner=0 --group=0 --numeric-owner -c "$1" | gzip -n >"$out/$1.tar.gz" ;;
	esac
}

# package DIR ARCH makes a Debian package from the files in DIR.
package() {
	local from=$work/$1 root=$work/deb-$2 number=$version
	case $number in
	[0-9]*.*+*) number=${number%%+*}~$(date -d "@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M)+${number#*+} ;; # sorts before the release
	[0-9]*.*) number=${number//-/+} ;;
	*) number=0~${number//-/+} ;;
	esac
	install -D -m 755 "$from/lockstep" "$root/usr/bin/lockstep"
	install -D -m 644 -t "$root/usr/lib/systemd/system" deploy/debian/*.service
	install -D -m 644 deploy/debian/sysusers.conf "$root/usr/lib/sysusers.d/lockstep.conf"
	install -D -m 644 -t "$root/usr/share/lockstep" deploy/debian/*.yaml
	mkdir -p "$root/etc/lockstep"
	mkdir -p "$root/usr/share/doc/lockstep"
	cp -r "$from/README.md" "$from/CHANGELOG.md" "$from/docs" "$root/usr/share/doc/lockstep"
	cat "$from/LICENSE" "$from/LICENSES-OF-MODULES" >"$root/usr/share/doc/lockstep/copyright"
	install -D -m 755 -t "$root/DEBIAN" deploy/debian/postinst deploy/debian/prerm deploy/debian/postrm
	cat >"$root/DEBIAN/control" <<-END
		Package: lockstep
		Version: $number
		Architecture: $2
		Maintainer: The lockstep authors <lockstep@lockstep-ml.invalid>
		Installed-Size: $(find "$root" -type f -printf '%s\n' | awk '{n += $1} END {print int(n / 1024) + 1}')
		Recommends: systemd
		Section: science
		Priority: optional
		Homepage: https://github.com/lockstep-ml/lockstep
		Description: train neural networks on a cluster of ordinary machines
		 The program for users, and services for coordinators and workers.
		 The same job gives the same bits in the model on any cluster.
	END
	find "$root" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
	dpkg-deb --root-owner-group -Z"${DEB_COMPRESSION:-xz}" --build "$root" "$out/lockstep_${number}_$2.deb" >/dev/null
}

[ $# -gt 0 ] || set -- linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64
for platform; do
	export GOOS=${platform%/*} GOARCH=${platform#*/}
	name=lockstep-$version-$GOOS-$GOARCH
	mkdir "$work/$name"
	go build -trimpath -gcflags=all=-dwarf=false -ldflags "-s -w -X github.com/lockstep-ml/lockstep/internal/base/buildinfo.version=$version" -o "$work/$name/" ./cmd/lockstep
	cp -r README.md CHANGELOG.md LICENSE docs "$work/$name"
	rm -rf "$work/$name"/docs/{images/*.sh,site,site.sh}
	licences >"$work/$name/LICENSES-OF-MODULES"
	archive "$name"
	deploy/wheel.sh "$platform" "$version" "$work/$name" "$out"
	[ "$GOOS" != linux ] || package "$name" "$GOARCH"
done
cd "$out" && sha256sum -- * >SHA256SUMS && ls -l | awk 'NR > 1 {print $5, $9}'
