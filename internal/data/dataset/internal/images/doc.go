// Package images reads the data format "images". A split is either a folder with one subfolder per class, or any number
// of parts. A part is a tar archive of such class folders, a WebDataset archive, or a Parquet file.
//
// The parts are first listed in parallel, without reading their images. The listing takes about 100 bytes per image,
// and is enough to determine the classes and the splits. A second pass then reads the images in order, and package
// offload decodes them on all cores and on idle workers. Where they can, those workers keep the shards (kept.go).
//
// Format idx and the image columns of tables also use this package's options and encoders.
package images
