package worker

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// unequalTexts writes tables of 50 and 15 records whose texts have 1 to 40 words.
func unequalTexts(t *testing.T) (root string) {
	root = t.TempDir()
	for name, n := range map[string]int{"train.csv": 50, "test.csv": 15} {
		text := "a,b,c\n"
		for i := range int64(n) {
			for column := range int64(2) {
				for word := range int64(math.Pow(40, math.Abs(draw(i, column)))) {
					text += fmt.Sprintf("w%d ", int(10+10*draw(i, column, word)))
				}
				text += ","
			}
			text += fmt.Sprintln(i%3 == 0)
		}
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// Lanes move between workers from step to step, and the model is that of one worker. The last step
// of an epoch leaves most lanes empty.
func TestUnequalRecordsGiveOneHash(t *testing.T) {
	const (
		common = "name: texts\nepochs: 2\nglobal_batch: 12\nlanes: 8\noptimizer: {adam: {lr: 0.05}}\nworkers: {verify: 0.5}\n" +
			"data: {format: csv, train: train.csv, test: test.csv, length: 40, "
		classes = common + "target: c, columns: {a: text, b: ignore, c: category}, inputs: {words: a}}\nloss: cross_entropy\n"
		plain   = classes + "model: [{embedding: 8}, {dropout: 0.2}, sequence_pool, {dense: 2}]\n"
	)
	root := unequalTexts(t)
	for name, c := range tier.SampleKeys(t, tier.CI, 3, map[string]struct {
		job         string
		move, spare bool
	}{
		"classifier":  {plain, true, true},
		"int8":        {plain + "gradients: int8\n", true, true},
		"batch_norm":  {classes + "model: [{embedding: 8}, sequence_pool, batch_norm, {dense: 2}]\n", true, false},
		"local steps": {plain + "local_steps: 2\n", false, false},
		"contrastive": {common + "columns: {a: text, b: text, c: ignore}, inputs: {anchor: a, positive: b}}\n" +
			"loss: contrastive\nmodel: [{embedding: 8}, sequence_pool]\n", true, false},
	}) {
		t.Run(name, func(t *testing.T) {
			one, _, _ := realCluster(t, assignmentOf(t, c.job, root), []string{""})
			for workers := tier.Pick(3, 2); workers <= 3; workers++ {
				done, _, dirs := realCluster(t, assignmentOf(t, c.job, root), make([]string, workers))
				check(t, resultOf(one), resultOf(done))
				var audits []string
				for _, dir := range dirs {
					audits = append(audits, filepath.Join(dir, "audit"))
				}
				audittest.ExactlyOnce(t, audits, "", 2, 50, 12, 8)
				lanes, counts := laneHistory(t, audits[0])
				if moved := lanes > slices.Max(counts); moved != c.move || !c.spare && len(counts) > 1 {
					t.Errorf("one of %d workers computed %d different lanes, %v at a time", workers, lanes, counts)
				}
			}
		})
	}
}

// laneHistory returns how many different lanes a worker computed, and the different numbers of
// lanes that it had in a step.
func laneHistory(t *testing.T, audit string) (lanes int, counts []int) {
	seen, steps := map[int]bool{}, map[[3]int]int{}
	for _, line := range audittest.Read(t, audit) {
		if c := line.Computed; c != nil {
			seen[c.Lane] = true
			steps[[3]int{c.Epoch, c.Step, c.Attempt}]++
		}
	}
	for _, n := range steps {
		if !slices.Contains(counts, n) {
			counts = append(counts, n)
		}
	}
	return len(seen), counts
}

// chosenLanes returns batches that have only the lanes which a balancer chooses among equal ones.
type chosenLanes struct {
	choose func(tokens []float64) []int
	lanes  int
}

func (c chosenLanes) Next(context.Context) (*nn.Batch, error) {
	return &nn.Batch{Lanes: c.choose(slices.Repeat([]float64{1}, c.lanes))}, nil
}

func (chosenLanes) Close() {}

// Within a generation, lanes leave a rank that is slow and return when it recovers.
func TestLanesFollowSpeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := &simRing{broken: make(chan struct{}), members: []string{"w0", "w1"}}
		members := []*pb.Member{{Lanes: []int32{0, 1, 2, 3}}, {Lanes: []int32{4, 5, 6, 7}}}
		var counts [2]strings.Builder
		var ranks sync.WaitGroup
		for rank := range members {
			process, _ := (&simWorker{}).newProcess()
			g := &generation{rank: rank, members: members, ring: &simSeat{shared, rank, process}, replica: &replica{}, times: timeline.New()}
			g.task = &task{movable: &movable{spare: true, open: func(_ context.Context, choose func([]float64) []int, _ int, _ position) batches {
				return chosenLanes{choose, 8}
			}}}
			ranks.Go(func() {
				source, _ := g.openTraining(t.Context())
				for step := range 12 {
					if err := g.balancer.before(t.Context()); err != nil {
						t.Error(err)
					}
					b, _ := source.Next(t.Context())
					fmt.Fprint(&counts[rank], len(b.Lanes))
					g.times.Enter(timeline.Forward)
					took := time.Duration(len(b.Lanes)) * time.Minute
					if rank == 1 && step < 4 {
						took *= 3
					}
					time.Sleep(took)
					g.worked += float64(len(b.Lanes))
					g.times.Enter(timeline.Waiting)
					time.Sleep(time.Hour - took)
				}
			})
		}
		ranks.Wait()
		if got, want := counts[0].String()+" "+counts[1].String(), "466666544444 422222344444"; got != want {
			t.Errorf("lanes of the ranks in each step: %s, want %s", got, want)
		}
	})
}

func TestWorkCountsTokens(t *testing.T) {
	b := &nn.Batch{Lanes: []int{0}, Rows: []int{0, 2}, Inputs: []nn.Column{{Offsets: []int{0, 10, 40}}, {}, {Offsets: []int{0, 5, 10}}}}
	if equal, unequal := (&task{}).work(b), (&task{meanTokens: 10}).work(b); equal != 2 || unequal != 5 {
		t.Errorf("2 records of 50 tokens count as %v, and as %v if the mean is 10 tokens", equal, unequal)
	}
}

// One small cache keeps the lanes of all ranks fixed, in training and in verification.
func TestLanesStayIfTheShardsExceedACache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := &simRing{broken: make(chan struct{}), members: []string{"w0", "w1"}}
		members := []*pb.Member{{Lanes: []int32{0, 1}}, {Lanes: []int32{2, 3}}}
		var lanes [2]strings.Builder
		var ranks sync.WaitGroup
		for rank := range members {
			process, _ := (&simWorker{}).newProcess()
			g := &generation{rank: rank, members: members, ring: &simSeat{shared, rank, process}, replica: &replica{}, times: timeline.New()}
			g.task = &task{movable: &movable{tooLarge: rank == 1},
				batch: func(own []int, _ position) (*nn.Batch, error) { return &nn.Batch{Lanes: own}, nil },
				train: func(_ context.Context, own []int, _ position) (batches, error) {
					return chosenLanes{choose: func([]float64) []int { return own }}, nil
				}}
			ranks.Go(func() {
				source, _ := g.openTraining(t.Context())
				for range 2 {
					if err := g.balancer.before(t.Context()); err != nil {
						t.Error(err)
					}
					own, _ := source.Next(t.Context())
					verified, _ := g.stepBatch(1)
					fmt.Fprint(&lanes[rank], own.Lanes, verified.Lanes)
				}
			})
		}
		ranks.Wait()
		if got, want := lanes[0].String()+", "+lanes[1].String(), "[0 1] [2 3][0 1] [2 3], [2 3] [0 1][2 3] [0 1]"; got != want {
			t.Errorf("own and verified lanes of the ranks in each step: %s, want %s", got, want)
		}
	})
}

func TestSharedTokensDoNotMakeALaneLong(t *testing.T) {
	if got, want := ownTokens([]float64{110, 150, 40, 0}, 100), []float64{10, 50, 1, 0}; !slices.Equal(got, want) {
		t.Errorf("the lanes count %v tokens, want %v", got, want)
	}
}
