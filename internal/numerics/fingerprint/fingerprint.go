// Package fingerprint computes fast hashes that identify records. They are not cryptographic. Stored jobs choose their
// held-out records by these hashes, so they must never change.
package fingerprint

// Of returns a fast 64-bit hash of b. Different inputs are very unlikely to have the same fingerprint.
func Of[T string | []byte](b T) uint64 {
	h := uint64(len(b))
	for ; len(b) >= 8; b = b[8:] {
		h = mix(h, load32(b)|load32(b[4:])<<32)
	}
	var rest uint64
	if n := len(b); n >= 4 {
		rest = load32(b) | load32(b[n-4:])<<(8*(n-4))
	} else if n > 0 {
		rest = uint64(b[0]) | uint64(b[n/2])<<(8*(n/2)) | uint64(b[n-1])<<(8*(n-1))
	}
	return mix(mix(h, rest), 0)
}

// OfWord returns the fingerprint of the 8 bytes of v, in little-endian order.
func OfWord(v uint64) uint64 { return mix(mix(mix(8, v), 0), 0) }

func load32[T string | []byte](b T) uint64 {
	_ = b[3]
	return uint64(uint32(b[0]) | uint32(b[1])<<8 | uint32(b[2])<<16 | uint32(b[3])<<24)
}

func mix(h, v uint64) uint64 {
	h = (h ^ v) * 0x9e3779b97f4a7c15
	return h ^ h>>32
}
