#!/usr/bin/env bash
# Publishes the release of this commit's tag: the image for amd64 and arm64 as ghcr.io/OWNER/NAME:VERSION, with
# the programs of the archives, and then the files of `make dist` on GitHub. Needs gh, docker with buildx, and
# GH_TOKEN, GITHUB_ACTOR and GITHUB_REPOSITORY as in a workflow.
set -euo pipefail
cd "$(dirname "$0")/.."
: "${GH_TOKEN:?}" "${GITHUB_ACTOR:?}" "${GITHUB_REPOSITORY:?}"
version=$(deploy/version.sh)
case $version in
*+*) echo "this is $version, not a release: tag a clean commit with v${version%%+*}.0" >&2 && exit 1 ;;
esac
(cd dist/release && sha256sum --check --quiet SHA256SUMS)

image=ghcr.io/${GITHUB_REPOSITORY,,}:$version
docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
install -d -m 700 dist/image # so that other users cannot add files to the world-writable folders of rootfs
deploy/rootfs.sh dist/image/rootfs
for arch in amd64 arm64; do
	name=lockstep-$version-linux-$arch
	tar -xzf "dist/release/$name.tar.gz" -C dist/image --strip-components=1 "$name/lockstep"
	docker build --platform "linux/$arch" -t "$image-$arch" -f deploy/Dockerfile.binary .
	docker push "$image-$arch"
done
docker buildx imagetools create -t "$image" "$image-amd64" "$image-arm64"

gh release create "v$version.0" dist/release/* --repo "$GITHUB_REPOSITORY" --verify-tag --title "lockstep $version" \
	--notes "The changes are in [CHANGELOG.md](https://github.com/$GITHUB_REPOSITORY/blob/v$version.0/CHANGELOG.md). The image is \`$image\`."
