// Package imagefile decodes images as cameras, phones, browsers and drawing programs save them, and returns the pixels
// that an image viewer would show. [Resize] then scales them to a network's input size.
//
// # Terms
//
//	kind         the file format: JPEG, PNG, WebP, GIF, BMP, TIFF or PNM. It is detected from
//	             the first bytes of the file, and never from its name
//	orientation  the EXIF tag that specifies how to rotate or mirror the stored image to make
//	             it upright
//	background   the gray level that shows through transparent parts
//
// Only the first frame of an animation is read, and only the first page of a multi-page file.
//
// # Determinism
//
// All pixel arithmetic uses integers, so every machine gets the same bytes. The pixels also match the output of the
// usual libraries, libjpeg and libwebp, because networks that were trained on that output are sensitive to differences.
//
// # Cost
//
// Decoding a photograph spends most of its time in decodeBaseline, or in image/jpeg for files that the fast path does
// not handle. [Memory] estimates how much a file will allocate. If a header declares more pixels than the file can
// hold, the file is rejected before the pixels are allocated.
package imagefile
