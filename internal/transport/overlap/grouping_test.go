package overlap

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/testing/linktest"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// counter is a learner whose words count from 1 on, through its buckets and statistics.
type counter struct {
	buckets   []nn.Bucket
	stats     []int32
	perBucket time.Duration // of computing
	share     func([]int32) error
	exchanges bool // after every bucket
}

// flat returns n adjacent buckets.
func flat(n, words int) (buckets []nn.Bucket) {
	all := make([]int32, n*words)
	for i := range n {
		buckets = append(buckets, nn.Bucket{Int: all[i*words : (i+1)*words]})
	}
	return buckets
}

func (c *counter) Buckets() []nn.Bucket              { return c.buckets }
func (c *counter) Stats() []int32                    { return c.stats }
func (c *counter) CatchUp()                          {}
func (c *counter) ShareWith(sum func([]int32) error) { c.share = sum }

func (c *counter) Gradient(_ *nn.Batch, ready func(int)) error {
	var n int32
	for i, part := range partsOf(c) {
		for j := range part.words {
			n++
			part.words[j] = n
		}
		if i == len(c.buckets) {
			break
		}
		time.Sleep(c.perBucket)
		ready(i)
		if c.exchanges {
			if err := c.share(make([]int32, 1)); err != nil {
				return err
			}
		}
	}
	return nil
}

// diagram draws a grouping, with b for a bucket, s for the statistics, and a space between groups.
func diagram(g Grouping) (s string) {
	for _, ends := range g[:len(g)-1] {
		if s += "b"; ends {
			s += " "
		}
	}
	return s + "s"
}

func TestGroupings(t *testing.T) {
	floats := nn.Bucket{Float: make([]float32, 2)}
	packed := append(flat(2, 64), flat(1, 64)...)
	for i := range packed {
		packed[i].Bits = 8
	}
	for name, c := range map[string]struct {
		buckets []nn.Bucket
		want    []string
	}{
		"none":              {nil, []string{"s"}},
		"sparse":            {append(flat(2, 2), nn.Bucket{Int: make([]int32, 2), Sparse: true}), []string{"b b b s", "bb b s"}},
		"one":               {flat(1, 2), []string{"b s", "bs"}},
		"five":              {flat(5, 2), []string{"b b b b b s", "b b b b bs", "bb bb bs", "bbbb bs", "bbbbbs"}},
		"packed":            {packed, []string{"b b b s", "b b bs", "bb bs"}},
		"packed and exact":  {append(packed[:1:1], flat(1, 2)...), []string{"b b s", "b bs", "bbs"}},
		"exact and packed":  {append(flat(1, 2), packed[0]), []string{"b b s", "b bs"}},
		"floats":            {[]nn.Bucket{floats, floats}, []string{"b b s"}},
		"apart":             {append(flat(1, 2), flat(1, 2)...), []string{"b b s", "b bs", "bbs"}},
		"too large to copy": {append(flat(2, maxCopiedWords), flat(1, 2)...), []string{"b b b s", "b b bs", "bb bs"}},
	} {
		var got []string
		for _, g := range Groupings(&counter{buckets: c.buckets, stats: make([]int32, 1)}) {
			got = append(got, diagram(g))
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// Four buckets that follow each other in memory are of every kind in turn.
func TestSparseBucketsAndFloatsStayAlone(t *testing.T) {
	kinds := []nn.Bucket{{}, {Bits: 8}, {Bits: 4}, {Sparse: true}, {Sparse: true, Bits: 8}, {Float: make([]float32, 2)}}
	const n = 4
	for code := range 6 * 6 * 6 * 6 {
		buckets, rest := flat(n, 64), code
		for i, b := range buckets {
			if buckets[i], rest = kinds[rest%len(kinds)], rest/len(kinds); buckets[i].Float == nil {
				buckets[i].Int = b.Int
			}
		}
		for _, g := range Groupings(&counter{buckets: buckets, stats: make([]int32, 1)}) {
			for i, b := range buckets {
				if alone := g[i] && (i == 0 || g[i-1]); !alone && (b.Sparse || b.Float != nil) {
					t.Fatalf("sequence %d: bucket %d is grouped in %q", code, i, diagram(g))
				}
			}
		}
	}
}

// slowRing delays the sums of a real ring.
type slowRing struct {
	*allreduce.Ring
	perSum, perWord time.Duration
}

func (r slowRing) SumInt32(ctx context.Context, v []int32) error {
	defer time.Sleep(r.perSum + time.Duration(len(v))*r.perWord)
	return r.Ring.SumInt32(ctx, v)
}

// Three ranks of different speed choose the grouping that suits the links, and the sums are right
// in every step. The slowest rank computes each of four buckets of 10 words in 30 ms.
func TestGroupingFollowsTheLinks(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		links     slowRing
		exchanges bool
		want      string
	}{
		"low rate":               {slowRing{perSum: ms, perWord: 2 * ms}, false, "b b b bs"},
		"high latency":           {slowRing{perSum: 200 * ms, perWord: ms}, false, "bbbbs"},
		"both":                   {slowRing{perSum: 35 * ms, perWord: ms}, false, "bb bbs"},
		"nothing to hide behind": {slowRing{perSum: ms, perWord: 2 * ms}, true, "bbbbs"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var ranks sync.WaitGroup
			for rank, link := range linktest.Ring(3) {
				ring, err := allreduce.New(rank, 3, link, allreduce.Options{})
				if err != nil {
					t.Fatal(err)
				}
				l := &counter{buckets: flat(4, 10), stats: make([]int32, 3), perBucket: time.Duration(rank+1) * 10 * ms, exchanges: c.exchanges}
				ranks.Go(func() {
					if got := settle(t, slowRing{ring, c.links.perSum, c.links.perWord}, l); got != c.want {
						t.Errorf("%s: rank %d chose %q, want %q", name, rank, got, c.want)
					}
				})
			}
			ranks.Wait()
		})
	}
}

func TestTrialSteps(t *testing.T) {
	for buckets := 1; buckets < 20; buckets++ {
		trial := newTrial(Groupings(&counter{buckets: flat(buckets, 2), stats: make([]int32, 1)}), 0, 1)
		for !trial.over {
			if trial.record(time.Second) {
				trial.decide()
			}
		}
		if trial.steps != TrialSteps(buckets) {
			t.Errorf("%d buckets take %d steps, want %d", buckets, trial.steps, TrialSteps(buckets))
		}
	}
}

func TestTrialEndsWhenGroupsGetSlower(t *testing.T) {
	waits := []time.Duration{100, 110, 80, 95, 120, 1} // in milliseconds; the last is never tried
	trial := newTrial(make([]Grouping, len(waits)), 0, 1)
	for !trial.over {
		if trial.record(waits[trial.current] * time.Millisecond) {
			trial.decide()
		}
	}
	if want := warmUp + 5*trialSteps; trial.current != 2 || trial.steps != want {
		t.Errorf("grouping %d after %d steps, want 2 after %d", trial.current, trial.steps, want)
	}
}

// settle trains beyond the end of the trial, checks all sums, and returns the chosen grouping.
func settle(t *testing.T, r Ring, l *counter) string {
	p := New(t.Context(), r, l, timeline.New(), func(err error) error { return err })
	defer p.Close()
	for i := range 20 {
		if err := step(p); err != nil {
			return err.Error()
		}
		var words []int32
		for _, p := range partsOf(l) {
			words = append(words, p.words...)
		}
		for j, got := range words {
			if want := int32(r.Size() * (j + 1)); got != want {
				t.Errorf("step %d: word %d is %d, want %d", i, j, got, want)
			}
		}
	}
	if !p.Settled() {
		return "nothing"
	}
	return diagram(p.trial.grouping())
}
