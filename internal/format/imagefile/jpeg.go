package imagefile

import (
	"encoding/binary"
	"image/jpeg"
)

// checkSubsampling rejects JPEG files with a rare chroma subsampling that Go 1.26 cannot decode, although later
// versions can. A job may skip unreadable images, so without this check its training data would depend on the Go
// version. The caller must have validated the file with jpeg.DecodeConfig.
func checkSubsampling(data []byte) error {
	const threeComponents = 6 + 3*3
	frame := jpegFrame(data)
	if len(frame) != threeComponents {
		return nil
	}

	// Each byte holds a plane's horizontal and vertical sampling factors, which are 1, 2 or 4.
	y, cb, cr := frame[7], frame[10], frame[13]
	if y&15 == 4 || cb != cr || cb>>4 > y>>4 || cb&15 > y&15 {
		return jpeg.UnsupportedError("luma/chroma subsampling ratio")
	}
	return nil
}

// jpegFrame returns the frame header, or nil. Unlike jpegSegments it skips stray bytes, as the decoder does.
func jpegFrame(data []byte) []byte {
	const baselineFrame, firstRestart, startOfImage = 0xc0, 0xd0, 0xd8
	for len(data) >= 4 {
		marker, size := data[1], 2+int(binary.BigEndian.Uint16(data[2:]))
		switch {
		case data[0] != 0xff || marker == 0 || marker == 0xff || firstRestart <= marker && marker <= startOfImage:
			size = 1
		case size < 4 || size > len(data):
			return nil
		case baselineFrame <= marker && marker <= progressiveFrame:
			return data[4:size]
		}
		data = data[size:]
	}
	return nil
}
