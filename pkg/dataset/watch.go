package dataset

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// watch describes the records of a table in a split while their checksums are made: how many
// each class has, and which inputs are there.
func (p *Part) watch(t *table, m *shard.Manifest) {
	if d := m.Input.Shape; m.Format == idxFormat().Name && len(d) == 3 {
		p.Pictures = &PartPictures{Heights: [2]int{d[1], d[1]}, Widths: [2]int{d[2], d[2]}} // all are alike
	}
	class := slices.IndexFunc(m.Planes, func(p shard.Plane) bool { return p.Role == shard.RoleClass && p.Count == 1 && p.Name == "" })
	if class >= 0 && len(m.Input.Target.Shape) == 0 {
		p.Classes = make([]Count, m.Input.Target.Classes)
		for c := range p.Classes {
			if p.Classes[c].Name = fmt.Sprint(c); c < len(m.Fit.Classes) {
				p.Classes[c].Name = m.Fit.Classes[c]
			}
		}
	}
	classes := make([]int32, 1)
	t.watch = func(plane int, b []byte) {
		size := int(t.planes[plane].stride)
		switch {
		case plane == 0 && len(m.Input.Features) == 0: // CSV.each adds named inputs
			for ; len(b) >= size; b = b[size:] {
				p.inputs.add(fingerprint(b[:size]))
			}
		case plane == class && p.Classes != nil:
			decode := integers(m.Planes[class].Type)
			for ; len(b) >= size; b = b[size:] {
				if decode(classes, b[:size]); int(classes[0]) < len(p.Classes) {
					p.Classes[classes[0]].Count++
				}
			}
		}
	}
}

// fingerprint returns a number that two different records hardly share.
func fingerprint(b []byte) uint64 {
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

// sketch is a sample of the fingerprints of records: all below a limit, which falls as more
// are added. Two sketches hold the same of what both splits have.
type sketch struct {
	counts map[uint64]int64
	limit  uint64 // 0 keeps all
}

// mostPrints is the number of fingerprints that a sketch keeps.
const mostPrints = 1 << 15

func (s *sketch) add(print uint64) {
	if s.limit > 0 && print >= s.limit {
		return
	}
	if s.counts == nil {
		s.counts = map[uint64]int64{}
	}
	s.counts[print]++
	for len(s.counts) > mostPrints {
		if s.limit == 0 {
			s.limit = 1 << 63
		} else {
			s.limit /= 2
		}
		for p := range s.counts {
			if p >= s.limit {
				delete(s.counts, p)
			}
		}
	}
}

// in returns the share of the records of s that t has too.
func (s *sketch) in(t *sketch) float64 {
	var all, both int64
	for print, n := range s.counts {
		if t.limit > 0 && print >= t.limit {
			continue
		}
		if all += n; t.counts[print] > 0 {
			both += n
		}
	}
	return float64(both) / float64(max(all, 1))
}

// repeated returns the share of the records that are there more than once.
func (s *sketch) repeated() float64 {
	var all, again int64
	for _, n := range s.counts {
		if all += n; n > 1 {
			again += n
		}
	}
	return float64(again) / float64(max(all, 1))
}
