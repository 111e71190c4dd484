package stats

import "encoding/binary"

// Fingerprint returns a number that two different records hardly share.
func Fingerprint(b []byte) uint64 {
	h := uint64(len(b))
	mix := func(v uint64) {
		h = (h ^ v) * 0x9e3779b97f4a7c15
		h ^= h >> 32
	}
	for ; len(b) >= 8; b = b[8:] {
		mix(binary.LittleEndian.Uint64(b))
	}
	var rest [8]byte
	copy(rest[:], b)
	mix(binary.LittleEndian.Uint64(rest[:]))
	mix(0)
	return h
}

// FingerprintString is Fingerprint for a text.
func FingerprintString(s string) uint64 {
	var space [64]byte
	return Fingerprint(append(space[:0], s...))
}

// Sketch is a sample of the fingerprints of records: all below a limit, which falls as more
// are added. Two sketches hold the same of what both splits have.
type Sketch struct {
	Counts map[uint64]int64
	Limit  uint64 // 0 keeps all
}

// MaxFingerprints is the number of fingerprints that a sketch keeps.
const MaxFingerprints = 1 << 15

// Add adds the fingerprint of a record.
func (s *Sketch) Add(print uint64) {
	if s.Limit > 0 && print >= s.Limit {
		return
	}
	if s.Counts == nil {
		s.Counts = map[uint64]int64{}
	}
	s.Counts[print]++
	for len(s.Counts) > MaxFingerprints {
		if s.Limit == 0 {
			s.Limit = 1 << 63
		} else {
			s.Limit /= 2
		}
		for p := range s.Counts {
			if p >= s.Limit {
				delete(s.Counts, p)
			}
		}
	}
}

// Overlap returns the fraction of the records of s that t has too.
func (s *Sketch) Overlap(t *Sketch) float64 {
	var all, both int64
	for print, n := range s.Counts {
		if t.Limit > 0 && print >= t.Limit {
			continue
		}
		if all += n; t.Counts[print] > 0 {
			both += n
		}
	}
	return float64(both) / float64(max(all, 1))
}

// Repeated returns the fraction of the records that are there more than once.
func (s *Sketch) Repeated() float64 {
	var all, again int64
	for _, n := range s.Counts {
		if all += n; n > 1 {
			again += n
		}
	}
	return float64(again) / float64(max(all, 1))
}
