package bench

import (
	"time"

	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// This file models how long a training step takes on a cluster, without running one. "lockstep bench predict" and
// Profile.Simulate use the model. It simulates every message of a measured step, so it needs a real trainer and is too slow for
// the scheduler. All other code uses the closed-form estimate in package cost, and a test checks that the two agree.
//
// Terms:
//
//	operation  one all-reduce, of some buckets of gradients or of statistics
//	work       one worker's part of a step: its computation and the operations that it starts
//	handling   the CPU time needed to send, receive and add one byte
//
// The work is measured on a real trainer, so the operations have the same sizes and start times as in real training.
// The ring runs them in order while the worker continues to compute, as in package overlap:
//
//	worker   |- compute -|- compute -|- compute -|   waits    |- update -|
//	ring                 |---- operation 0 ----|-- 1 --|- 2 --|
//
// An operation sends the messages of [allreduce.Schedule], or uses [allreduce.Halving] or [allreduce.Stripes] if that
// is faster. ringpacked.go models bit-packed all-reduces and all-gathers.
//
// All ranks are assumed to be identical and to start together. Each then receives exactly what it sends, so it is
// enough to simulate one rank. A message leaves when the link is free, and arrives after the latency. Once it has been
// added, the next message can be sent.
//
// The model ignores network switches and slow workers. All links can run at full rate at the same time, and every
// worker is as fast as the measured one.
//
// Simulating one message takes about 20 ns, so a step with 100 MB of gradients on 4,096 workers takes a second.

// ringOperation is one all-reduce or all-gather in a training step.
type ringOperation struct {
	After   time.Duration `json:"after,omitempty"` // After is the compute time between the previous operation and this one.
	Numbers int           `json:"numbers"`         // Numbers is the length of the vector, in 4-byte elements.
	Wait    bool          `json:"wait,omitempty"`  // Wait is true if the worker cannot continue until the result has arrived.
	// Meanwhile is the time of postponed computation, which the worker catches up on while it waits for the result.
	Meanwhile time.Duration `json:"meanwhile,omitempty"`
	Gather    bool          `json:"gather,omitempty"` // Gather is true if the operation is only an all-gather.
	// Packed is nil unless the vector is sent bit-packed. Its encoded size then grows as the ring adds more terms.
	// Packed[k-1] is the size in bytes of a partial sum over k workers, and the last element is the size of the final,
	// rounded sum.
	Packed []float64 `json:"packed,omitempty"`
}

// ringModel describes a cluster's network links, and the CPU costs of its all-reduces.
type ringModel struct {
	Workers        int
	BytesPerSecond float64       // BytesPerSecond is each link's bandwidth in each direction. 0 means unlimited.
	Latency        time.Duration // one way
	Handling       float64       // Handling is the CPU time for each byte that a worker sends, in seconds.
	PackedHandling float64       // PackedHandling is the CPU time for each byte of a bit-packed all-reduce.
	// LinkHandling is further CPU time for each byte, which delays the computation but not the messages.
	LinkHandling float64
	Message      time.Duration // Message is the delay that the worker itself adds to each message.
	// Busy is true if the computation uses all cores. The all-reduce's CPU time then delays the computation.
	Busy    bool
	Threads int // Threads is the number of threads per worker. 0 means 1.
}

// predictedStep holds the predicted duration and traffic of one training step.
type predictedStep struct {
	Time     time.Duration
	Ring     time.Duration // Ring is the time during which an all-reduce is running.
	Waiting  time.Duration // Waiting is the time during which the worker is idle, waiting for an all-reduce.
	Sent     int64         // Sent is the number of payload bytes that each worker sends.
	Messages int           // Messages is the number of messages that each worker sends.
}

// Predict simulates one worker's step, which consists of the given operations and the computation between them. It
// chooses the fastest algorithm for bit-packed all-reduces. update is the compute time after the last operation.
func (n ringModel) Predict(work []ringOperation, update time.Duration) (best predictedStep, err error) {
	for i, r := range n.packedRoutes(work) {
		s, err := r.predict(work)
		if err != nil {
			return s, err
		}
		if i == 0 || s.Time < best.Time {
			best = s
		}
	}
	best.Time += update
	return best, nil
}

func (r *packedRing) predict(work []ringOperation) (s predictedStep, err error) {
	sums := map[int]operationCost{}
	// Mirror package overlap: once a blocking operation has followed a background one, later bit-packed all-reduces are
	// not pipelined.
	summed, interrupted := false, false
	for _, o := range work {
		s.Time += o.After
		if r.Workers < 2 || o.Numbers == 0 {
			s.Time += o.Meanwhile
			continue
		}

		r.now = max(r.now, s.Time)
		began, handled := r.now, r.handled
		switch {
		case o.Gather:
			r.gather(o)
		case o.Packed == nil:
			r.follow(nil)
			if err := r.sumPlain(o, sums); err != nil {
				return s, err
			}
		default:
			r.start(o)
			if o.Wait || interrupted {
				r.follow(nil)
			}
		}
		s.Ring += r.now - began
		interrupted = interrupted || o.Wait && summed
		summed = summed || !o.Wait

		var delay time.Duration
		if r.Busy {
			delay = (r.handled - handled) / time.Duration(max(r.Threads, 1))
		}
		if !o.Wait {
			s.Time += delay
			continue
		}
		// The all-reduce's CPU time delays only the postponed computation. The rest of that CPU time is spent while the
		// worker would be waiting anyway.
		s.Time += o.Meanwhile + min(o.Meanwhile, delay)
		s.Waiting += max(0, r.now-s.Time)
		s.Time = max(s.Time, r.now)
	}
	s.Waiting += max(0, r.now-s.Time)
	s.Time = max(s.Time, r.now)
	s.Sent, s.Messages = int64(r.sent), r.messages
	return s, nil
}

// sumPlain simulates an all-reduce that is not bit-packed. The given map caches the costs by vector length.
func (r *packedRing) sumPlain(o ringOperation, known map[int]operationCost) (err error) {
	one, ok := known[o.Numbers]
	if !ok {
		one, err = r.fastest(o.Numbers)
		known[o.Numbers] = one
	}
	r.now += one.time
	r.handled += seconds(float64(one.sent) * (r.Handling + r.LinkHandling))
	r.sent += float64(one.sent)
	r.messages += one.messages
	return err
}

// operationCost holds the duration of one all-reduce, and the bytes and messages that each rank sends for it.
type operationCost struct {
	time     time.Duration
	sent     int64
	messages int
}

// fastest returns the cost of an all-reduce of the given length with the fastest algorithm, which real ranks would also
// choose.
func (n ringModel) fastest(numbers int) (operationCost, error) {
	best, err := n.ring(numbers)
	if err != nil {
		return operationCost{}, err
	}
	if short, ok := n.halving(numbers); ok && short.time < best.time {
		best = short
	}
	if stripes := allreduce.Stripes(numbers); stripes > 1 {
		n.BytesPerSecond /= float64(stripes) // The parallel connections share the link and the CPU.
		n.Handling *= float64(stripes)
		one, err := n.ring(numbers / stripes)
		if err != nil {
			return operationCost{}, err
		}
		best.time = min(best.time, one.time)
	}
	return best, nil
}

// halving returns the cost of an all-reduce by recursive halving. ok is false if that algorithm cannot be used for this
// length and number of workers.
func (n ringModel) halving(numbers int) (all operationCost, ok bool) {
	for _, bytes := range allreduce.Halving(0, n.Workers, numbers) {
		all.time += n.passes(int64(bytes)) + n.Latency + n.Message + n.handling(int64(bytes))
		all.sent += int64(bytes)
		all.messages++
	}
	return all, all.messages > 0
}

// ring returns the cost of a ring all-reduce, by simulating each of its messages.
func (n ringModel) ring(numbers int) (operationCost, error) {
	plan, err := allreduce.NewSchedule(0, n.Workers, numbers, allreduce.Options{})
	if err != nil {
		return operationCost{}, err
	}
	total, ahead := plan.Messages(), plan.Ahead()
	arrivals := make([]time.Duration, ahead) // arrivals holds the arrival time of each message in flight.
	var link, now time.Duration              // link is the time when the link becomes free, and now is the rank's simulated clock.
	all := operationCost{messages: total}
	send := func(t int) {
		bytes := int64(plan.Sent(t).Bytes)
		all.sent += bytes
		link = max(link, now) + n.passes(bytes)
		arrivals[t%ahead] = link + n.Latency + n.Message
	}
	for t := range ahead {
		send(t)
	}
	for t := range total {
		now = max(now, arrivals[t%ahead]) + n.handling(int64(plan.Sent(t).Bytes))
		if t+ahead < total {
			send(t + ahead)
		}
	}
	all.time = now
	return all, nil
}

// passes returns the time that the link needs to transmit the given number of bytes.
func (n ringModel) passes(bytes int64) time.Duration {
	if n.BytesPerSecond == 0 {
		return 0
	}
	return seconds(float64(bytes) / n.BytesPerSecond)
}

func (n ringModel) handling(bytes int64) time.Duration { return seconds(float64(bytes) * n.Handling) }

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
