package resolve_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// plannableJobs returns jobs that together reach every kind of plan: a larger batch, batch_norm over each lane, Muon,
// local steps, both quantized formats, and records of unequal length.
func plannableJobs(t *testing.T) []*resolve.Fitted {
	characters, texts := textRoot(t), tuningRoot(t)
	return []*resolve.Fitted{
		resolve.FittedOf(resolved(t, texts, tunedLayers)),
		resolve.FittedOf(resolved(t, characters, nextCharacter, tunedAdamW)),
		resolve.FittedOf(resolved(t, texts, tuningJob())),
		resolve.FittedOf(resolved(t, texts, tuningJob(), "model.mode=lora", "epochs=100")),
	}
}

// randomCluster draws a cluster of at most the given size, with links from 10 Mbit/s to 10 Gbit/s.
func randomCluster(random *rand.Rand, most int) job.Scale {
	s := job.Scale{
		Machines: 1 + random.IntN(most), Cores: []int{1, 1, 2, 16}[random.IntN(4)],
		BitsPerSecond: int64(1e7 * math.Pow(1000, random.Float64())),
		Latency:       []time.Duration{0, 50 * time.Microsecond, job.DefaultLatency, 25 * time.Millisecond}[random.IntN(4)],
		Adjust:        job.AdjustableSettings(),
	}
	if random.IntN(4) == 0 {
		s.Adjust = slices.Delete(s.Adjust, 0, 1+random.IntN(2)) // This fixes the batch, and perhaps the lanes.
	}
	if random.IntN(4) == 0 {
		s.Speeds = []float64{1, 1, 0.4}
	}
	return s
}

func TestABetterClusterNeverGivesASlowerPlan(t *testing.T) {
	t.Parallel()
	jobs := plannableJobs(t)
	seeds := make([]int, 120)
	for i := range seeds {
		seeds[i] = i
	}

	for _, seed := range tier.Sample(t, tier.CI, 12, seeds) {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		j := jobs[random.IntN(len(jobs))]
		s := randomCluster(random, 12)
		before, old := resolve.NewPlanner(j, s).Best()

		// Small improvements find the points at which one plan replaces another.
		for range 4 {
			better := s
			switch kind := random.IntN(4); {
			case kind == 0:
				better.Machines++
			case kind == 1 && s.Latency > 0 && s.Latency < time.Millisecond:
				better.Latency /= 2
			default:
				better.BitsPerSecond = int64(float64(s.BitsPerSecond) * []float64{1.02, 1.3, 10}[random.IntN(3)])
			}

			after, plan := resolve.NewPlanner(j, better).Best()
			if after > before*(1+1e-9) {
				t.Errorf("seed %d: the plan %s takes %g s on %+v, but %s takes %g s on %+v", seed, old, before, s, plan, after, better)
			}
			s, before, old = better, after, plan
		}
	}
}

// The search skips a candidate by its bound, so a bound that is too high could hide the fastest plan.
func TestNoCandidateIsFasterThanItsBound(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 0))
	for i, j := range plannableJobs(t) {
		for range 3 {
			s := randomCluster(random, 40)
			s.Machines++
			checked := 0
			for name, times := range resolve.NewPlanner(j, s).SampleCandidates(random, 25) {
				if bound, seconds := times[0], times[1]; bound > seconds {
					t.Errorf("job %d on %+v: %s takes %g s, but its bound is %g s", i, s, name, seconds, bound)
				}
				checked++
			}
			if checked == 0 {
				t.Errorf("job %d on %+v has no valid candidate", i, s)
			}
		}
	}
}

func TestPlansSendExactGradientsUnlessQuantizingPays(t *testing.T) {
	t.Parallel()
	root := tuningRoot(t)
	for network, want := range map[string]int{"100Mbit": 4, "100Gbit": 0} {
		if j := resolved(t, root, tuningJob(), slowEight, "scale.network="+network); j.Spec.Net.GradientBits != want {
			t.Errorf("%s: %s", network, planSummary(j))
		}
	}
}

func TestPlansUseAtLeastTheWorkersThatTheJobDemands(t *testing.T) {
	t.Parallel()
	root := scaleRoot(t)
	const distant = "scale={machines: 4, cores: 1, network: 1Mbit, latency: 100ms}"
	for set, want := range map[string]int{"seed=1": 1, "workers.min=4": 4} {
		if s := resolved(t, root, tunedLayers, "lanes=4", distant, set).Spec; s.Scale.Planned != want {
			t.Errorf("%s: the plan is for %d machines, want %d", set, s.Scale.Planned, want)
		}
	}
}

// The manual promises that these fields do not change the model.
func TestPlansDoNotDependOnWhereAJobPrefersToRun(t *testing.T) {
	t.Parallel()
	root := scaleRoot(t)
	for _, cluster := range []string{
		"scale={machines: 4, cores: 1, network: 1Mbit, latency: 100ms}",
		"scale={machines: 4, cores: 1, network: 100Gbit, latency: 0s, speeds: [0.01, 0.01, 0.005]}",
	} {
		want := planSummary(resolved(t, root, tunedLayers, "lanes=4", cluster))
		for _, set := range []string{"workers.prefer=4", "workers.max=1", "workers.verify=1"} {
			if got := planSummary(resolved(t, root, tunedLayers, "lanes=4", cluster, set)); got != want {
				t.Errorf("%s with %s: got the plan %s, want %s", cluster, set, got, want)
			}
		}
	}
}

func TestAPlanWarnsOfAPreferenceForMoreMachines(t *testing.T) {
	t.Parallel()
	root := scaleRoot(t)
	const distant = "scale={machines: 4, cores: 1, network: 1Mbit, latency: 100ms}"
	for set, want := range map[string]bool{"workers.prefer=4": true, "workers={min: 4, prefer: 4}": false, "workers.verify=1": false} {
		warnings := fmt.Sprint(resolved(t, root, tunedLayers, "lanes=4", distant, set).Warnings())
		if got := strings.Contains(warnings, "is 4, but the plan is for 1 machine"); got != want {
			t.Errorf("%s: the warnings are %s", set, warnings)
		}
	}
}

// One machine would train this job far sooner than three that wait for their links, but no plan can lift workers.min.
func TestClusterNotesPromiseNoPlanBelowWorkersMin(t *testing.T) {
	t.Parallel()
	root := scaleRoot(t)
	workers := &survey.Cluster{Memory: make([]int64, 3), Cores: 1, BitsPerSecond: 1e7, Latency: 50 * time.Millisecond, Source: survey.Probed}
	spec := decode(t, tunedLayers, "lanes=3", "epochs=2", "workers.min=3")
	notes := strings.Join(resolve.ClusterNotes(resolveScaled(t, root, spec), spec, workers), "\n")
	if strings.Contains(notes, "on 1 machine") {
		t.Errorf("the notes suggest fewer machines than workers.min: %s", notes)
	}

	var sooner float64
	if found := regexp.MustCompile(`([\d.]+) times sooner`).FindStringSubmatch(notes); found != nil {
		_, err := fmt.Sscan(found[1], &sooner)
		noError(t, err)
	}
	if !strings.Contains(notes, "the job would use 3") || sooner > 3 {
		t.Errorf("the notes are %s", notes)
	}
}
