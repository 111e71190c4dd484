// Package bench measures parts of lockstep on this machine and returns records that can
// be kept and compared. A result is the median of several runs. Some are compared with a
// simpler equivalent, such as bare TCP, which is measured in alternation, so that other
// load on the machine affects both alike.
package bench

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"

	"github.com/lockstep-ml/lockstep/internal/bench/netem"
)

// AllReduceOptions configures AllReduce.
type AllReduceOptions struct {
	World int // ranks, each a separate process; at least 2
	// Bytes is the size of the vector, a multiple of 4; 0 means all of AllReduceSizes.
	Bytes int64
	Runs  int  // measured runs, after some to warm up; 0 means 9
	Float bool // sum float32 instead of int32
	// SegmentBytes is allreduce.Options.SegmentBytes.
	SegmentBytes int
	// TCP makes the ranks use TCP instead of shared memory, as between machines. Link implies it.
	TCP bool
	// Hosts has the IP address of each rank, if Rank and Peer start them in network namespaces
	// of their own. Empty means loopback.
	Hosts []string
	// Link slows the links between the ranks, but not those of Peer.
	Link netem.Link
	// Rank returns a command that runs AllReduceRank on its standard input and output, in
	// a separate process.
	Rank func(ctx context.Context, rank int) *exec.Cmd
	// Peer returns a command that does the same with another library, to compare with. It
	// can be nil.
	Peer func(ctx context.Context, rank int) *exec.Cmd
}

// AllReduceSizes returns the vector sizes that AllReduce measures by default, from 4 KiB
// to 256 MiB.
func AllReduceSizes() []int64 {
	var sizes []int64
	for n := int64(4 << 10); n <= 256<<20; n *= 4 {
		sizes = append(sizes, n)
	}
	return sizes
}

// Validate reports all invalid options.
func (o AllReduceOptions) Validate() error {
	var errs []error
	if o.World < 2 || o.World > 64 {
		errs = append(errs, fmt.Errorf("world %d: must be 2 to 64", o.World))
	}
	if o.Bytes < 0 || o.Bytes%4 != 0 || o.Bytes > 4<<30 {
		errs = append(errs, fmt.Errorf("bytes %d: must be a multiple of 4, at most 4 GiB", o.Bytes))
	}
	if o.Runs < 0 || o.Runs > 10_000 {
		errs = append(errs, fmt.Errorf("runs %d: must be 1 to 10000", o.Runs))
	}
	if len(o.Hosts) > 0 && len(o.Hosts) < o.World {
		errs = append(errs, fmt.Errorf("%d hosts for %d ranks: each needs its own", len(o.Hosts), o.World))
	}
	if o.Link != (netem.Link{}) && o.Peer != nil {
		errs = append(errs, errors.New("the links of another library cannot be slowed"))
	}
	return errors.Join(append(errs, o.Link.Validate())...)
}

// AllReduceResult is the record of one vector size in AllReduce.
type AllReduceResult struct {
	Bench      string  `json:"bench"`      // "allreduce"
	World      int     `json:"world"`      // ranks
	Bytes      int64   `json:"bytes"`      // size of the vector
	Arithmetic string  `json:"arithmetic"` // of the sum: int32 or float32
	Codec      string  `json:"codec"`      // encoding on the wire: raw
	Runs       int     `json:"runs"`
	Seconds    float64 `json:"seconds"`  // median
	BusGBps    float64 `json:"bus_gbps"` // 2(n-1)/n * bytes / seconds, in 1e9 bytes
	// CPUSeconds is the median CPU time of one sum, for all ranks together.
	CPUSeconds float64 `json:"cpu_seconds"`
	// TCPSeconds is the median time in which the ranks pass the same bytes around the same
	// ring over bare TCP, without adding them. TCPRatio is BusGBps divided by that rate.
	TCPSeconds float64 `json:"tcp_seconds"`
	TCPGBps    float64 `json:"tcp_gbps"`
	TCPRatio   float64 `json:"tcp_ratio"`
	// The same for the other library, if there is one. PeerRatio is above 1 where lockstep
	// is faster.
	PeerSeconds    float64 `json:"peer_seconds,omitempty"`
	PeerGBps       float64 `json:"peer_gbps,omitempty"`
	PeerCPUSeconds float64 `json:"peer_cpu_seconds,omitempty"`
	PeerRatio      float64 `json:"peer_ratio,omitempty"`
	LinkResult
	CPUs int    `json:"cpus"`
	Go   string `json:"go"`
}

// LinkResult describes the links that a record was measured on. It is empty for those of
// this machine.
type LinkResult struct {
	LinkBits  int64   `json:"link_bits_per_second,omitempty"`
	LatencyMS float64 `json:"link_latency_ms,omitempty"` // one way
	// LinkUsed is the fraction of the rate that the sum used, of its own bytes.
	LinkUsed float64 `json:"link_used,omitempty"`
}

// linkResult describes links over which each rank sent some bytes per second.
func linkResult(l netem.Link, bytesPerSecond float64) LinkResult {
	r := LinkResult{LinkBits: int64(l.Rate), LatencyMS: l.Latency.Seconds() * 1e3}
	if l.Rate > 0 {
		r.LinkUsed = 8 * bytesPerSecond / float64(l.Rate)
	}
	return r
}

// AllReduce sums vectors over a ring of processes on this machine, checks the sums, and
// emits one AllReduceResult for each size.
func AllReduce(ctx context.Context, o AllReduceOptions, emit func(any)) (err error) {
	if err := o.Validate(); err != nil {
		return fmt.Errorf("bench allreduce: %w", err)
	}
	if o.Runs == 0 {
		o.Runs = 9
	}
	sizes := AllReduceSizes()
	if o.Bytes > 0 {
		sizes = []int64{o.Bytes}
	}
	ours, err := startRanks(ctx, o.World, o.Rank, o.hello)
	if err != nil {
		return fmt.Errorf("bench allreduce: %w", err)
	}
	defer func() { err = errors.Join(err, ours.stop()) }()
	var peer ranks
	if o.Peer != nil {
		if peer, err = startRanks(ctx, o.World, o.Peer, o.hello); err != nil {
			return fmt.Errorf("bench allreduce: peer: %w", err)
		}
		defer func() { err = errors.Join(err, peer.stop()) }()
	}
	for _, n := range sizes {
		r, err := o.measure(ours, peer, n)
		if err != nil {
			return fmt.Errorf("bench allreduce: %d bytes: %w", n, err)
		}
		emit(r)
	}
	return nil
}

// measure measures vectors of n bytes.
func (o AllReduceOptions) measure(ours, peer ranks, n int64) (AllReduceResult, error) {
	var ring, bare, other samples
	turns := []turn{{ours, "sum", &ring}, {ours, "tcp", &bare}}
	if peer != nil {
		turns = append(turns, turn{peer, "sum", &other})
	}
	for _, t := range turns {
		if err := t.warmUp(n); err != nil {
			return AllReduceResult{}, err
		}
	}
	for range o.Runs {
		for _, t := range turns {
			s, err := t.ranks.do(t.order, n)
			if err != nil {
				return AllReduceResult{}, err
			}
			t.into.add(s)
		}
	}
	return o.result(n, ring, bare, other), nil
}

// kind returns the type of the numbers.
func (o AllReduceOptions) kind() string {
	if o.Float {
		return "float32"
	}
	return "int32"
}

// hello returns the first line of AllReduceRank's input.
func (o AllReduceOptions) hello(rank int) string {
	host := loopback
	if len(o.Hosts) > 0 {
		host = o.Hosts[rank]
	}
	return fmt.Sprintln(rank, o.World, o.kind(), o.SegmentBytes, int64(o.Link.Rate), int64(o.Link.Latency), o.TCP, host)
}

// turn is one of the things that are measured in alternation.
type turn struct {
	ranks ranks
	order string
	into  *samples
}

// warmUpSums is the number of sums in which a ring chooses how to sum vectors of a new length.
const warmUpSums = 8

// warmUp runs the order before it is measured. The results of sums are checked.
func (t turn) warmUp(n int64) error {
	order, times := t.order, 1
	if order == "sum" {
		order, times = "check", warmUpSums
	}
	for range times {
		if _, err := t.ranks.do(order, n); err != nil {
			return err
		}
	}
	return nil
}

// samples holds the measurements of one thing, by run.
type samples struct{ seconds, cpu []float64 }

func (s *samples) add(one sample) {
	s.seconds, s.cpu = append(s.seconds, one.seconds), append(s.cpu, one.cpu)
}

func (o AllReduceOptions) result(n int64, ring, bare, other samples) AllReduceResult {
	moved := 2 * float64(n) * float64(o.World-1) / float64(o.World) / 1e9
	r := AllReduceResult{
		Bench: "allreduce", World: o.World, Bytes: n, Arithmetic: o.kind(), Codec: "raw", Runs: o.Runs,
		Seconds: Median(ring.seconds), CPUSeconds: Median(ring.cpu), TCPSeconds: Median(bare.seconds),
		CPUs: runtime.NumCPU(), Go: runtime.Version(),
	}
	r.BusGBps, r.TCPGBps, r.TCPRatio = moved/r.Seconds, moved/r.TCPSeconds, r.TCPSeconds/r.Seconds
	r.LinkResult = linkResult(o.Link, moved*1e9/r.Seconds)
	if len(other.seconds) > 0 {
		r.PeerSeconds, r.PeerCPUSeconds = Median(other.seconds), Median(other.cpu)
		r.PeerGBps, r.PeerRatio = moved/r.PeerSeconds, r.PeerSeconds/r.Seconds
	}
	return r
}
