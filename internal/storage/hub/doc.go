// Package hub downloads models from the Hugging Face Hub into the cache that the Python library huggingface_hub uses.
//
// A [Ref] identifies a model and a revision. [Client.Resolve] pins it to a commit, and [Snapshot.Fetch] downloads
// individual files of that commit. For each file, a HEAD request returns the size and checksum, and a GET request
// returns the content. An interrupted download resumes where it stopped, and a file is verified before it is moved into
// place. Processes that share the cache, including Python programs, download each file only once.
//
// The cache has this layout:
//
//	models--OWNER--NAME/blobs/CHECKSUM            the content; SHA-256 for LFS files, else git's SHA-1
//	models--OWNER--NAME/snapshots/COMMIT/FILE     a symlink to the blob; without symlinks, the content
//	models--OWNER--NAME/refs/REVISION             the commit that a branch or tag last pointed to
//	models--OWNER--NAME/.no_exist/COMMIT/FILE     an empty marker: the commit has no such file
//	models--OWNER--NAME/.no_exist_unconfirmed/…   the same, but based only on a plain 404; our own addition
//	models--OWNER--NAME/trees/COMMIT.json         the commit's file listing; only huggingface_hub writes it
//	blobs/XX/XETHASH                              a large file that huggingface_hub 1.32 or later shares between models;
//	                                              the model's blob is then a symlink to it
//	.locks/models--OWNER--NAME/CHECKSUM.lock      locked while the blob is downloaded
//
// Resolving a branch or tag takes one request. A cached commit needs no requests, unless a file's absence is still
// unconfirmed.
package hub
