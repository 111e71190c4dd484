// Package idx reads format idx, in which MNIST comes: one file of images and one of labels, each an array
// of bytes after a short header. The pixels are stored as they are.
package idx
