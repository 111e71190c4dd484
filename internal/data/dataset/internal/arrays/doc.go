// Package arrays reads the data format "arrays": named arrays of any rank, whose first axis indexes the records. The
// arrays are stored in a safetensors file, an .npz file, or a folder of .npy files. Their values are not rescaled.
//
//	file.go     finds the arrays in a file or folder by reading their headers
//	read.go     reads the records of one array in order, as float64
//	layout.go   maps the arrays to inputs, a target and stored columns (shard.Plane)
//	encode.go   validates and encodes the values of a record
//	records.go  iterates over the records of a split
//	summary.go  computes the range and the mean of each array
//	fed.go      encodes the batches that a client sends to a running job
//	values.go   encodes records that are Go values
//
// Reading holds only one record and one read buffer per array, so the files may be larger than memory. An array in
// Fortran order is transposed in blocks of 32 MiB. If it is in an .npz file, it is decompressed first.
package arrays
