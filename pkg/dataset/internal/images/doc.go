// Package images reads format images. A split is a folder with a subfolder for each class, or any number of parts: tar
// archives of such folders, WebDataset archives, or Parquet files.
//
// The parts are first listed, in parallel and without their images. The listing takes about 100 bytes for each image, and
// decides classes and splits. One more pass reads the images in order, and package offload decodes them on all cores and
// free workers. Format idx and the image columns of tables use the options and encoders of this package too.
package images
