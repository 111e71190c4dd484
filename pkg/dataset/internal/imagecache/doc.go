// Package imagecache finds decoded images in the cached shards of an earlier preparation of the same
// files. It keeps only where each image is; the pixels are read from the shards.
package imagecache
