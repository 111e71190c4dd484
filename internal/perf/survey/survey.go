// Package survey describes a real cluster in the same terms as the "scale" section of a job file: workers, cores, link
// bandwidth and latency. It can also probe a link, which takes a few seconds and sends at most 512 MiB.
package survey

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// Source identifies how the link bandwidth of a Cluster was determined. Its values match SurveyResponse.Source.
type Source int32

const (
	// Assumed means that nothing is known about the links.
	Assumed Source = iota
	// OneMachine means that the workers need no network.
	OneMachine
	// Jobs means that running jobs have measured the bandwidth.
	Jobs
	// Probed means that every machine has probed its link to the next machine.
	Probed
	// PartlyProbed means that only some machines have probed their links.
	PartlyProbed
)

// Cluster describes the workers that a job may use. The planner treats each worker as a separate machine.
type Cluster struct {
	// Memory holds each worker's memory in bytes, or 0 where it is unknown. The slice is never empty.
	Memory []int64
	// Slow lists the workers that compute much slower than the others, the fastest first.
	Slow []SlowWorker
	// Cores is the median thread count of the workers that are not slow.
	Cores int
	// Speeds holds each worker's speed per core in operations per second, the fastest first. The values are scaled as
	// if all workers had the same number of cores, Cluster.Cores.
	Speeds []float64
	// BitsPerSecond is the rate of the slowest link.
	BitsPerSecond int64
	Source        Source
	// Latency is the longest one-way delay; 0 if unknown.
	Latency time.Duration
}

// Workers returns the number of workers.
func (c Cluster) Workers() int { return len(c.Memory) }

// Measured reports whether the link bandwidth was measured and not just assumed.
func (c Cluster) Measured() bool { return c.Source != Assumed && c.Source != OneMachine }

// Rounded returns the cluster with its cores, bandwidth and latency rounded to standard values, so that noise and small
// differences rarely change a job's planned settings.
func (c Cluster) Rounded() Cluster {
	c.Cores = usualCores(c.Cores)
	c.BitsPerSecond = usual(c.BitsPerSecond)
	if c.Latency >= time.Millisecond {
		c.Latency = time.Duration(usual(int64(c.Latency)))
	} else if c.Latency > 0 { // Below 1 ms, the measurement is mostly the overhead of the calls.
		c.Latency = 200 * time.Microsecond
	}
	return c
}

// usualCores returns the largest of 1, 2, 3, 4, 6, 8, 12 … 1024 that exceeds n by at most a tenth.
func usualCores(n int) int {
	limit, power := min(n+n/10, 1024), 1
	for 2*power <= limit {
		power *= 2
	}
	if between := power + power/2; between <= limit {
		return between
	}
	return power
}

// usual returns the largest of 10, 25, 50, 100, 250 … that exceeds x by at most 40 %.
func usual(x int64) int64 {
	limit, power := min(x, math.MaxInt64/20)*14/10, int64(10)
	for 10*power <= limit {
		power *= 10
	}
	for _, value := range []int64{5 * power, 5 * power / 2} {
		if value <= limit {
			return value
		}
	}
	return power
}

// String describes the cluster to a user.
func (c Cluster) String() string {
	text := count(c.Workers(), "worker") + " with " + count(c.Cores, "core")
	if least := slices.Min(c.Memory); least > 0 {
		text += fmt.Sprintf(" and at least %.1f GB", float64(least)/1e9)
	}
	if Uneven(c.Speeds) {
		text += fmt.Sprintf(", the fastest %.1f times as fast as the slowest", slices.Max(c.Speeds)/slices.Min(c.Speeds))
	}

	source := "assumed"
	switch c.Source {
	case OneMachine:
		source = "assumed within one machine"
	case Jobs:
		source = "measured by jobs"
	case Probed:
		source = "probed"
	case PartlyProbed:
		source = "probed on some links, assumed for the others"
	}
	text += fmt.Sprintf(", at %s (%s)", placement.Rate(float64(c.BitsPerSecond)), source)
	if c.Latency >= time.Millisecond {
		text += fmt.Sprint(" and a latency of ", c.Latency)
	}
	return text
}

func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}
