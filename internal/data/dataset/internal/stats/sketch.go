package stats

import "github.com/lockstep-ml/lockstep/internal/numerics/fingerprint"

// Fingerprint returns the hash by which a Sketch identifies b.
func Fingerprint[T string | []byte](b T) uint64 { return fingerprint.Of(b) }

// FingerprintWord returns the Fingerprint of the 8 bytes of v, in little-endian order.
func FingerprintWord(v uint64) uint64 { return fingerprint.OfWord(v) }

// Sketch is a bounded sample of record fingerprints. It keeps all fingerprints below a limit, and lowers the limit as
// it fills up. A record that occurs in two splits is therefore sampled consistently by both of their sketches, which
// makes it possible to estimate the overlap.
type Sketch struct {
	Counts map[uint64]int64
	Limit  uint64 // 0 means that all fingerprints are kept.
}

// MaxFingerprints is the maximum number of distinct fingerprints that a Sketch keeps.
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

// Overlap estimates the fraction of the records in s that also occur in t.
func (s *Sketch) Overlap(t *Sketch) float64 {
	var all, both int64
	for print, n := range s.Counts {
		if t.Limit > 0 && print >= t.Limit {
			continue
		}
		all += n
		if t.Counts[print] > 0 {
			both += n
		}
	}
	return float64(both) / float64(max(all, 1))
}

// Repeated estimates the fraction of the records that have at least one duplicate.
func (s *Sketch) Repeated() float64 {
	var all, again int64
	for _, n := range s.Counts {
		all += n
		if n > 1 {
			again += n
		}
	}
	return float64(again) / float64(max(all, 1))
}
