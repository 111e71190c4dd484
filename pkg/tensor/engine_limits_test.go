package tensor

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"unsafe"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// limitNames lists the fields of limits.
var limitNames = func() (names []string) {
	for i := range reflect.TypeFor[limits]().NumField() {
		names = append(names, reflect.TypeFor[limits]().Field(i).Name)
	}
	return names
}()

// values are the fields of l, in the order of limitNames.
func (l *limits) values() []int { return unsafe.Slice((*int)(unsafe.Pointer(l)), len(limitNames)) }

// drawLimit returns a value for a field: any size up to 4095, small ones as often as large
// ones.
func drawLimit(r *rand.Rand, field int) int {
	size := 1 << r.IntN(12)
	switch limitNames[field] {
	case "pageApart", "farApart":
		return 16 << r.IntN(8)
	case "sharedN", "manyN":
		return 32 * (1 + r.IntN(4))
	case "widePanels", "shallowPanels", "bandImages", "thinDepth":
		return 1 + r.IntN(6)
	}
	return size + r.IntN(size)
}

// drawLimits returns limits at random.
func drawLimits(r *rand.Rand) (l limits) {
	for i := range l.values() {
		l.values()[i] = drawLimit(r, i)
	}
	return l
}

// TestLimits computes operations at each of the limits in use: with them, and with one of
// them so small or so large that it is always exceeded or never. The bits must be the same.
// Both changes must lead to another path for some operation, or there is none on one side of
// the limit.
func TestLimits(t *testing.T) {
	tier.Compute(t)
	s := newSweeper(t)
	for field, name := range limitNames {
		t.Run(name, func(t *testing.T) {
			if atLimit[name] == nil {
				t.Fatal("no operation for this limit: see atLimit")
			}
			above, below := 0, 0
			for i := range 80 {
				switch {
				case tier.Sampling() && i == 2, i >= 8 && above > 0 && below > 0:
					return
				case i >= 8 && len(s.engines) == 1:
					t.Skip("plain Go lacks the kernels of some paths")
				}
				a, b := s.atLimit(t, field, i)
				above, below = above+a, below+b
			}
			t.Errorf("%d trials are above the limit, %d below", above, below)
		})
	}
}

func TestBlocksFitL2(t *testing.T) {
	for _, kib := range []int{512, 1024, 1280, 2048, 3072} {
		l := usualLimits().forL2(kib << 10)
		if block := max(l.blockA, l.manyN*l.manyDepth, l.sharedRows*l.sharedDepth, l.laneA); 4*block > kib<<10/2 {
			t.Errorf("%d KiB: %+v", kib, l)
		}
	}
	if usual := usualLimits(); usual.forL2(-1) != usual.forL2(1<<20) || usual.forL2(1) != usual.forL2(512<<10) {
		t.Error("unknown and tiny caches do not get the defaults")
	}
}

// atLimit computes one operation and returns with how many instruction sets it is above the
// limit, and with how many below.
func (s *sweeper) atLimit(t *testing.T, field, i int) (above, below int) {
	name, usual, least := limitNames[field], usualLimits(), 1
	switch name {
	case "workPart":
	case "sharedN", "manyN":
		least = 32
		fallthrough
	default:
		usual.workPart = 1 << 40 // one part has all of a product
	}
	at := usual.values()[field] - 1 + i%4
	first, want := trial{t: t, what: fmt.Sprintf("%s, trial %d", name, i), i: 70 + i, seed: uint64(field), limits: usual}, (*trial)(nil)
	for _, e := range s.engines {
		if want != nil && want.work > 1<<21 {
			break // the others are slow
		}
		trail := func(limit int) uint64 {
			w := way{e[0], false, usual}
			w.limits.values()[field] = limit
			return s.run(first, w, func(c *trial) { atLimit[name](c, at) }, &want)
		}
		in := trail(usual.values()[field])
		above += flag(trail(1<<40) != in)
		below += flag(trail(least) != in)
	}
	return above, below
}

// atLimit has, for every limit, an operation whose path it decides, with a size at the limit
// or next to it. The other sizes are at random. Products that accumulate are never swapped.
var atLimit = map[string]func(c *trial, at int){
	"blockA": func(c *trial, at int) {
		k := 600 + c.upTo(500)
		sweepGemm(c, Gemm{M: at/k + c.r.IntN(2), N: 9 + c.upTo(9), K: k, TransA: true, Accumulate: true})
	},
	"blockRows": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: at, N: 9 + c.upTo(9), K: 16 + c.upTo(80), TransA: true, Accumulate: true})
	},
	"blockDepth": func(c *trial, at int) { sweepGemm(c, Gemm{M: c.upTo(40), N: 16 + c.upTo(40), K: at}) },
	"sharedRows": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: 2*at + c.upTo(9), N: 9 + c.upTo(9), K: 16 + c.upTo(80), TransA: true, Accumulate: true})
	},
	"sharedDepth": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: 513, N: 9 + c.upTo(9), K: at, TransA: true, Accumulate: true})
	},
	"sharedN": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: 513, N: at, K: 32 + c.upTo(4), TransA: true, TransB: true, Accumulate: true})
	},
	"manyDepth": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: 193 + c.upTo(20), N: 17 + c.upTo(30), K: at, Accumulate: true})
	},
	"manyN":     func(c *trial, at int) { sweepGemm(c, Gemm{M: c.upTo(9), N: at + 16*c.r.IntN(3), K: 9 + c.upTo(20)}) },
	"fewRows":   func(c *trial, at int) { sweepGemm(c, Gemm{M: at, N: 17 + c.upTo(40), K: 9 + c.upTo(40)}) },
	"partDepth": func(c *trial, at int) { sweepGemm(c, Gemm{M: c.upTo(12), N: 17 + c.upTo(40), K: at + 1}) },

	"widePanels": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: 6*at + c.upTo(2), N: 17 + c.upTo(40), K: 32 + c.upTo(90)})
	},
	"steepRows": func(c *trial, at int) { sweepGemm(c, Gemm{M: at, N: 16 * c.upTo(3), K: 32 + c.upTo(90)}) },
	"steepB":    func(c *trial, at int) { sweepGemm(c, Gemm{M: 25 + c.upTo(9), N: 528, K: at/528 + c.r.IntN(3)}) },
	"pageApart": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: 60 + c.upTo(50), N: 16 + c.upTo(40), K: 9 + c.upTo(30), Ldb: at/16*16 + 16*c.r.IntN(2)})
	},
	"crowdedDepth": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: 7 + c.upTo(30), N: 16 + c.upTo(40), K: at, Ldb: 512 * c.upTo(2)})
	},
	"farApart": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: 13 + c.upTo(30), N: 16 + c.upTo(40), K: 16 + c.upTo(30), Ldb: at/16*16 + 16*c.r.IntN(2)})
	},
	"farDepth": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: c.upTo(12), N: 16 + c.upTo(40), K: at, Ldb: usualLimits().farApart})
	},

	"heldC":        func(c *trial, at int) { sweepGemm(c, Gemm{M: 64, N: at/64 + c.r.IntN(2), K: c.upTo(8)}) },
	"heldDepth":    func(c *trial, at int) { sweepGemm(c, Gemm{M: 9 + c.upTo(40), N: 32 + c.upTo(90), K: at, TransB: true}) },
	"shallowDepth": func(c *trial, at int) { sweepGemm(c, Gemm{M: 5 + c.upTo(40), N: 128 + c.upTo(90), K: at}) },
	"shallowFew": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: 13 + c.upTo(40), N: 128 + c.upTo(90), K: at, TransB: true})
	},
	"shallowRows": func(c *trial, at int) { sweepGemm(c, Gemm{M: at, N: 128 + c.upTo(90), K: 32 + c.upTo(90)}) },
	"shallowPanels": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: 9 + c.upTo(40), N: 16*at + c.r.IntN(3) - 1, K: 16 + c.upTo(16)})
	},
	"streamB": func(c *trial, at int) { sweepGemm(c, Gemm{M: 1, N: at/64 + c.r.IntN(2), K: 64, TransB: true}) },
	"narrowA": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: 4 + c.upTo(40), N: c.upTo(15), K: at / c.upTo(9), TransB: true})
	},
	"batchRun": func(c *trial, at int) { sweepGemmBatch(c, Gemm{M: 16, N: 16, K: at / 64 / c.upTo(3)}, 5, 0) },
	"streamN": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: 13 + c.upTo(40), N: at, K: 9 + c.upTo(40), Lda: usualLimits().pageApart})
	},
	"skimmedDepth": func(c *trial, at int) {
		sweepGemm(c, Gemm{M: 13 + c.upTo(40), N: 32 + c.upTo(40), K: at, TransA: true})
	},
	"workPart": func(c *trial, at int) { sweepGemm(c, Gemm{M: 64, N: 64, K: 2 * at / 64 / 64}) },

	"laneDepth": func(c *trial, at int) {
		sweepGemmLanes(c, lanesProduct{c.upTo(20), c.upTo(40), []int{0, 100, 200, at}})
	},
	"longLane": func(c *trial, at int) {
		sweepGemmLanes(c, lanesProduct{c.upTo(20), c.upTo(40), []int{0, 3, 3 + at}})
	},
	"thinSide":  func(c *trial, at int) { sweepGemmLanes(c, lanesProduct{at, 512 + c.upTo(40), []int{0, 3, 70}}) },
	"thinWidth": func(c *trial, at int) { sweepGemmLanes(c, lanesProduct{at, c.upTo(20), []int{0, 70, 73}}) },
	"thinDepth": func(c *trial, at int) {
		sweepGemmLanes(c, lanesProduct{c.upTo(3), 2048 + c.upTo(40), []int{0, 4 * at, 8*at + 1}})
	},
	"laneA": func(c *trial, at int) {
		sweepGemmLanes(c, lanesProduct{at/512 + c.upTo(12), 9 + c.upTo(20), []int{0, 200, 512}})
	},
	"laneB": func(c *trial, at int) {
		sweepGemmLanes(c, lanesProduct{33 + c.upTo(3), at/384 + c.upTo(32), []int{0, 200, 384}})
	},

	"directDepth": func(c *trial, at int) {
		sweepConvForward(c, Conv{N: 1, InC: at, OutC: c.upTo(3), H: 20, W: 31 + c.upTo(3), KH: 1, KW: 1, PadW: 1})
	},
	"directImage": func(c *trial, at int) {
		sweepConvForward(c, Conv{N: 1, InC: 37 + c.r.IntN(2), OutC: c.upTo(2), H: 54, W: 62, KH: 3, KW: 3, PadH: 1, PadW: 1})
	},
	"bandImages": func(c *trial, at int) {
		sweepConvForward(c, Conv{N: at, InC: 8, OutC: 16, H: 5, W: 9, KH: 3, KW: 3, PadH: 1, PadW: 1})
	},
	"weightBlock": func(c *trial, at int) { sweepConvWeight(c, Conv{InC: 17, OutC: 8, H: 3, W: at / 2, KH: 2, KW: 1}) },
	"weightSmall": func(c *trial, at int) {
		sweepConvWeight(c, Conv{InC: 3, OutC: 8, H: 2, W: at / 2, KH: 1, KW: 3, PadW: 1})
	},

	"depthwiseBand": func(c *trial, at int) {
		sweepConvForward(c, Conv{N: 1, InC: 16, OutC: 16, Groups: 16, H: 2, W: at / 2, KH: 1, KW: 2, PadW: 1})
	},
	"winogradTiles": func(c *trial, at int) {
		sweepConvForward(c, Conv{N: 1, InC: 64, OutC: 64, H: 4 * (at + 3), W: 7, KH: 3, KW: 3, PadH: 1, PadW: 1})
	},
	"winogradShared": func(c *trial, at int) {
		s := Conv{N: 1, InC: 64, OutC: 64, H: 136, W: 7, KH: 3, KW: 3, PadH: 1, PadW: 1}
		if at == usualLimits().winogradShared && c.i < 74 { // once, since tiles that take two rounds are slow
			s.InC, s.OutC, s.H = 336, 272, 4*(at/winogradPoints/336/2+7)
		}
		sweepConvForward(c, s)
	},
	"pixelRun": func(c *trial, at int) {
		s := Channels{Rows: 2, Count: at / 2, Plane: 9, Last: true}
		c.e.ChannelAffine(c.out(s.size()), c.in(s.size()), c.in(s.Count), c.in(s.Count), s)
	},
	"planarChunk": func(c *trial, at int) {
		s := Conv{N: 6, InC: 8, OutC: 8, H: 64, W: at / 2048, KH: 1, KW: 1, YLast: true}
		x, y, w := s.sizes()
		c.e.ConvBackwardInput(c.out(x), c.in(y), c.in(w), s)
	},
	"pointwiseColumns": func(c *trial, at int) {
		sweepConvForward(c, Conv{N: at/25 + 2, InC: 16, OutC: 16, H: 5, W: 5, KH: 1, KW: 1})
	},

	"columnPart": func(c *trial, at int) { c.large = at / 4; sweepColumns(c, false) },
	"eachPart":   func(c *trial, at int) { c.large = 2 * at; sweepBinary(c, (*Engine).Add, num.add) },
	"rowPart":    func(c *trial, at int) { c.large = at / 2; sweepSoftmax(c, false) },
}
