// Package imagecache avoids decoding the same image files twice. When a dataset is prepared again, it finds the decoded
// images in the shards that an earlier run left in the cache. It stores only the location of each image, and reads the
// pixels from those shards.
package imagecache
