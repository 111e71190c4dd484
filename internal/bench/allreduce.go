// Package bench measures parts of lockstep on this machine, and returns results that can be saved and compared. A
// result is the median of several runs. Some benchmarks also measure a simpler baseline, such as bare TCP. Their runs
// alternate with those of the baseline, so that other load on the machine affects both alike.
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
	World int // World is the number of ranks, at least 2. Each rank is a separate process.
	// Bytes is the size of the vector, a multiple of 4. 0 means every size in AllReduceSizes.
	Bytes int64
	Runs  int  // Runs is the number of measured runs, which follow a warm-up. 0 means 9.
	Float bool // Float selects float32 vectors instead of int32.
	// SegmentBytes is the size of the ring's messages; see [allreduce.Options].
	SegmentBytes int
	// TCP makes the ranks use TCP instead of shared memory, as they would between machines. Setting Link implies TCP.
	TCP bool
	// Hosts holds the IP address of each rank, for ranks that are started in separate network namespaces. If it is
	// empty, all ranks use the loopback address.
	Hosts []string
	// Link limits the bandwidth and adds latency between lockstep's ranks. It cannot be combined with Peer.
	Link netem.Link
	// Rank returns the command for one rank's process, which must run AllReduceRank on its standard input and output.
	Rank func(ctx context.Context, rank int) *exec.Cmd
	// Peer optionally returns the command for one rank of another all-reduce library, to compare with. The process must
	// speak the same protocol as AllReduceRank.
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
		errs = append(errs, fmt.Errorf("the number of ranks must be 2 to 64, but it is %d", o.World))
	}
	if o.Bytes < 0 || o.Bytes%4 != 0 || o.Bytes > 4<<30 {
		errs = append(errs, fmt.Errorf("the message size must be a multiple of 4 bytes and at most 4 GiB, but it is %d bytes", o.Bytes))
	}
	if o.Runs < 0 || o.Runs > 10_000 {
		errs = append(errs, fmt.Errorf("the number of runs must be 1 to 10000, but it is %d", o.Runs))
	}
	if len(o.Hosts) > 0 && len(o.Hosts) < o.World {
		errs = append(errs, fmt.Errorf("there are only %d hosts for %d ranks, but each rank needs its own host", len(o.Hosts), o.World))
	}
	if o.Link != (netem.Link{}) && o.Peer != nil {
		errs = append(errs, errors.New("a slow network cannot be simulated when comparing with another library"))
	}
	return errors.Join(append(errs, o.Link.Validate())...)
}

// AllReduceResult is the result of the AllReduce benchmark for one vector size.
type AllReduceResult struct {
	Bench      string  `json:"bench"`      // "allreduce"
	World      int     `json:"world"`      // number of ranks
	Bytes      int64   `json:"bytes"`      // size of the vector
	Arithmetic string  `json:"arithmetic"` // element type: int32 or float32
	Codec      string  `json:"codec"`      // encoding on the wire: raw
	Runs       int     `json:"runs"`
	Seconds    float64 `json:"seconds"`  // median time of one all-reduce
	BusGBps    float64 `json:"bus_gbps"` // BusGBps is the bus bandwidth in GB/s: 2(World-1)/World * Bytes / Seconds.
	// CPUSeconds is the median CPU time of one all-reduce, summed over all ranks.
	CPUSeconds float64 `json:"cpu_seconds"`
	// TCPSeconds is the baseline: the median time to pass the same bytes around the ring over bare TCP, without adding
	// them. TCPGBps is the baseline's bus bandwidth, and TCPRatio is BusGBps divided by TCPGBps.
	TCPSeconds float64 `json:"tcp_seconds"`
	TCPGBps    float64 `json:"tcp_gbps"`
	TCPRatio   float64 `json:"tcp_ratio"`
	// These are the results of the library that lockstep is compared with, if there is one. PeerRatio is above 1 if
	// lockstep is faster.
	PeerSeconds    float64 `json:"peer_seconds,omitempty"`
	PeerGBps       float64 `json:"peer_gbps,omitempty"`
	PeerCPUSeconds float64 `json:"peer_cpu_seconds,omitempty"`
	PeerRatio      float64 `json:"peer_ratio,omitempty"`
	LinkResult
	CPUs int    `json:"cpus"`
	Go   string `json:"go"`
}

// LinkResult describes the emulated network links that a result was measured on. It is empty if the links were not
// slowed down.
type LinkResult struct {
	LinkBits  int64   `json:"link_bits_per_second,omitempty"`
	LatencyMS float64 `json:"link_latency_ms,omitempty"` // one way
	// LinkUsed is the fraction of the link's bandwidth that the all-reduce's payload used.
	LinkUsed float64 `json:"link_used,omitempty"`
}

// linkResult returns the LinkResult for ranks that each sent bytesPerSecond over the link l.
func linkResult(l netem.Link, bytesPerSecond float64) LinkResult {
	r := LinkResult{LinkBits: int64(l.Rate), LatencyMS: l.Latency.Seconds() * 1e3}
	if l.Rate > 0 {
		r.LinkUsed = 8 * bytesPerSecond / float64(l.Rate)
	}
	return r
}

// AllReduce times all-reduces over a ring of processes on this machine, and checks their results. It emits one
// AllReduceResult for each vector size.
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
			return fmt.Errorf("bench allreduce: cannot measure the library to compare with: %w", err)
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

// measure times all-reduces of n bytes. The runs alternate between lockstep's ring, bare TCP, and another all-reduce
// library. That library's ranks are given as peer, which may be nil.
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

// kind returns the name of the vector's element type.
func (o AllReduceOptions) kind() string {
	if o.Float {
		return "float32"
	}
	return "int32"
}

// hello returns the line of arguments that a rank's process reads first.
func (o AllReduceOptions) hello(rank int) string {
	host := loopback
	if len(o.Hosts) > 0 {
		host = o.Hosts[rank]
	}
	return fmt.Sprintln(rank, o.World, o.kind(), o.SegmentBytes, int64(o.Link.Rate), int64(o.Link.Latency), o.TCP, host)
}

// turn is one of the all-reduce variants whose runs alternate: the processes, the command that they execute, and the
// destination of their timings.
type turn struct {
	ranks ranks
	order string
	into  *samples
}

// warmUpSums is the number of all-reduces that a ring needs to choose its algorithm for a new vector length.
const warmUpSums = 8

// warmUp runs this all-reduce variant on n bytes without timing it. Unless the variant is the bare TCP baseline, it
// also checks the sums.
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

// samples holds the wall time and the CPU time of each run of one variant.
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
