// Package imagefile reads images as cameras, phones, browsers and drawing programs save
// them, and gives the pixels that a viewer shows. Resize brings them to the size that a network reads.
//
// # Terms
//
//	kind         how a file holds an image: JPEG, PNG, WebP, GIF, BMP, TIFF or PNM. It is told by
//	             the first bytes of the file, never by its name
//	orientation  how a stored image has to be rotated or mirrored to be upright, as cameras
//	             note it beside the pixels (EXIF)
//	background   what shows through transparent parts
//
// Of an animation the first image is read, of a file with several pages the first page.
//
// # The same pixels everywhere
//
// All arithmetic is on integers, so each machine gets the same bytes. Pixels are those of the
// usual libraries (libjpeg, libwebp): networks trained on theirs notice a difference.
//
// # Cost
//
// Decoding a photograph spends most of its time in decodeBaseline, or else in image/jpeg. Memory estimates the allocations.
// A header that declares more pixels than the file can hold is refused before they are allocated.
package imagefile
