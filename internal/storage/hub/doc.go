// Package hub downloads models from the Hugging Face Hub into the cache that huggingface_hub uses.
//
// A Ref names a model and a revision. Client.Resolve pins it to a commit, and Snapshot.Fetch
// downloads single files of that commit: a HEAD request gives size and checksum, and a GET request
// the content. Downloads resume where they stopped, and are verified before they get their name.
// Processes that share the cache, Python's included, download each file once.
//
//	models--OWNER--NAME/blobs/CHECKSUM            the content; SHA-256 for LFS files, else git's SHA-1
//	models--OWNER--NAME/snapshots/COMMIT/FILE     a symlink to the blob; without symlinks, the content
//	models--OWNER--NAME/refs/REVISION             the commit that a branch or tag last pointed to
//	models--OWNER--NAME/.no_exist/COMMIT/FILE     empty: the commit has no such file
//	models--OWNER--NAME/.no_exist_unconfirmed/…   the same, but only by a plain 404; our own addition
//	models--OWNER--NAME/trees/COMMIT.json         the files of the commit; only huggingface_hub writes it
//	blobs/XX/XETHASH                              a large file that huggingface_hub 1.32 or later shares between models;
//	                                              the model's blob is then a symlink to it
//	.locks/models--OWNER--NAME/CHECKSUM.lock      locked while the blob is downloaded
//
// A branch or tag costs one request; a cached commit costs none, unless the absence of a file is unconfirmed.
package hub
