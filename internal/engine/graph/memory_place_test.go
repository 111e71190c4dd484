package graph

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// Place agrees with a search that tries every offset.
func TestBlocksGetTheLowestFreeOffset(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		m := &MemoryPlan{Nodes: make([]NodeBlocks, 1+random.IntN(20))}
		for range 40 {
			b := m.add(1+random.IntN(100), random.IntN(m.backwardTime(0)+1))
			if b.use(random.IntN(m.backwardTime(0) + 1)); random.IntN(20) == 0 {
				b.Pin()
			}
		}
		m.Place()
		for i, b := range m.Blocks {
			want := 0
			for slices.ContainsFunc(m.Blocks[:i], func(o *Block) bool {
				return o.first <= b.last && b.first <= o.last && o.Offset < want+b.Size && want < o.Offset+o.Size
			}) {
				want += blockAlignment
			}
			if b.Offset != want || b.Offset+b.Size > m.Size {
				t.Fatalf("block %+v should be at %d, in an arena of %d", *b, want, m.Size)
			}
		}
	}
}
