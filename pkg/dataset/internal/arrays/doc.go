// Package arrays reads format arrays: named arrays of any rank, whose first axis counts the records. They are
// in a safetensors or .npz file, or in a folder of .npy files. Nothing is rescaled.
//
//	file.go     finds the arrays of a path, from their headers
//	read.go     reads the records of one array in order, as float64
//	layout.go   the inputs, the target and the planes that the arrays become
//	encode.go   checks the values of a record, and stores them
//	records.go  a pass over the records of a split
//	summary.go  the range and the mean of each array
//	fed.go      records of the batches that a client feeds
//	values.go   records that are Go values
//
// A pass holds one record and a read buffer per array, so files may exceed the memory. An array in Fortran order
// is transposed in blocks of 32 MiB; in an .npz file it is unpacked first.
package arrays
