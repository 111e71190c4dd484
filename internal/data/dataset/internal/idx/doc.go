// Package idx reads the IDX format, in which MNIST is distributed. A split has one file of images and one file of
// labels, and each file is an array of bytes after a short header. The pixels are stored unchanged.
package idx
