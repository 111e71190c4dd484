package language

import (
	"slices"
	"testing"
)

func TestThePrefixThatSavesMostIsChosen(t *testing.T) {
	type group struct {
		records int
		prompt  []int32
	}
	long := slices.Repeat([]int32{1}, 2*maxPrefix)
	for name, c := range map[string]struct {
		groups   []group
		want     []int32
		fraction float64
	}{
		"none":                     {nil, nil, 0},
		"one record":               {[]group{{1, long}}, nil, 0},
		"a loss on every token":    {[]group{{9, nil}}, nil, 0},
		"a token that ends alike":  {[]group{{1, []int32{1, 2, 256}}, {1, []int32{1, 2, 257}}}, []int32{1, 2}, 1},
		"long beats common":        {[]group{{3, long[:9]}, {1, []int32{1, 2}}}, long[:9], 0.75},
		"common beats a bit long":  {[]group{{2, long[:9]}, {2, long[:8]}}, long[:8], 1},
		"too rare to be in a step": {[]group{{2, long}, {98, []int32{1, 2}}}, []int32{1, 2}, 0.98},
		"longer than the limit":    {[]group{{2, long}}, long[:maxPrefix], 1},
		"more than the sample":     {[]group{{3 * maxSample, long[:5]}}, long[:5], 1},
	} {
		var p prompts
		var number int64
		for _, g := range c.groups {
			for range g.records {
				p.add(number, append(slices.Clone(g.prompt), 7), append(make([]byte, len(g.prompt)), 1))
				number++
			}
		}
		if got := p.bestPrefix(); !slices.Equal(got.Tokens, c.want) || got.Fraction != c.fraction {
			t.Errorf("%s: %d tokens in a fraction of %v, want %d in %v", name, len(got.Tokens), got.Fraction, len(c.want), c.fraction)
		}
	}
}
