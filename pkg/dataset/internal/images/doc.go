// Package images reads format images: a folder or an archive with a folder for each class. It decodes
// and resizes on all cores. Format idx and the image columns of tables use its options and encoders too.
package images
