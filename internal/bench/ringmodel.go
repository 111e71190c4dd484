package bench

import (
	"time"

	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// The model of "lockstep bench predict" and of Simulate says how long training steps take on clusters that nobody has started.
// It follows every message of a measured step, which takes too long for the scheduler and needs a trainer.
// Package cost has the closed form that everything else uses, and a test here holds the two together.
//
// Terms:
//
//	operation  one sum over the ring: of some buckets of gradients, or of statistics
//	work       what one worker does in a step: it computes, and hands operations to the ring
//	handling   the CPU time that the ring needs for a byte: to send, receive and add it
//
// The work is measured on a real trainer, so operations, their lengths and the moments at which
// they are ready are those of training. The ring runs them in this order while the worker goes
// on computing, as package overlap does:
//
//	worker   |- compute -|- compute -|- compute -|   waits    |- update -|
//	ring                 |---- operation 0 ----|-- 1 --|- 2 --|
//
// The messages of an operation are those of [allreduce.Schedule], or of [allreduce.Halving] or
// [allreduce.Stripes] where that is faster. Packed sums and all-gathers are in ringpacked.go.
//
// All ranks are alike and begin together. So each receives as much as it sends, and
// following one is enough: a message leaves when the link is free, arrives after the latency, and
// lets the next one go when it has been added.
//
// Neither the switches between the machines nor workers of different speeds are part of it: all
// links reach their rate at the same time, and every worker is as fast as the one measured.
//
// The model takes about 20 ns per message of one rank: a second for a step of 100 MB on 4,096 workers.

// ringOperation is one sum over the ring.
type ringOperation struct {
	After     time.Duration // computing between the previous operation and this one
	Numbers   int           // how many are summed, of 4 bytes each
	Wait      bool          // computing continues only when the sum is there
	Meanwhile time.Duration // postponed computing, which fills that wait
	Gather    bool          // it is only the second half of a sum
	// Packed is nil for plain numbers. Otherwise it has the bytes of the sums over 1, 2 … all workers, and last those of the rounded sum.
	Packed []float64
}

// ringModel describes the links of a cluster, and what its ring costs.
type ringModel struct {
	Workers        int
	BytesPerSecond float64       // of each link in each direction; 0 means unlimited
	Latency        time.Duration // one way
	Handling       float64       // seconds per byte that a worker sends
	PackedHandling float64       // likewise in a packed sum
	Message        time.Duration // a worker's own delay for each message that it waits for
	// Busy says that all processors compute, so that handling delays computing.
	Busy    bool
	Threads int // of a worker; 0 means 1
}

// predictedStep says how long one step takes.
type predictedStep struct {
	Time     time.Duration
	Ring     time.Duration // in operations
	Waiting  time.Duration // for the ring, while nothing is computed
	Sent     int64         // bytes of numbers, by each worker
	Messages int           // sent by each worker, one after the other
}

// Predict follows a worker through its operations, with the fastest route for packed sums. update is what it computes after the last.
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
	summed, interrupted := false, false // as in package overlap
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
		s.Time += o.Meanwhile + min(o.Meanwhile, delay) // the rest is handled during the wait
		s.Waiting += max(0, r.now-s.Time)
		s.Time = max(s.Time, r.now)
	}
	s.Waiting += max(0, r.now-s.Time)
	s.Time = max(s.Time, r.now)
	s.Sent, s.Messages = int64(r.sent), r.messages
	return s, nil
}

// sumPlain runs an operation that is not packed. known has the costs of the lengths so far.
func (r *packedRing) sumPlain(o ringOperation, known map[int]operationCost) (err error) {
	one, ok := known[o.Numbers]
	if !ok {
		one, err = r.fastest(o.Numbers)
		known[o.Numbers] = one
	}
	r.now += one.time
	r.handled += r.handling(one.sent)
	r.sent += float64(one.sent)
	r.messages += one.messages
	return err
}

// operationCost is one operation.
type operationCost struct {
	time     time.Duration
	sent     int64
	messages int
}

// fastest returns an operation in the way that the ranks would choose.
func (n ringModel) fastest(numbers int) (operationCost, error) {
	best, err := n.ring(numbers)
	if err != nil {
		return operationCost{}, err
	}
	if short, ok := n.halving(numbers); ok && short.time < best.time {
		best = short
	}
	if stripes := allreduce.Stripes(numbers); stripes > 1 {
		n.BytesPerSecond /= float64(stripes) // they share the link and the processor
		n.Handling *= float64(stripes)
		one, err := n.ring(numbers / stripes)
		if err != nil {
			return operationCost{}, err
		}
		best.time = min(best.time, one.time)
	}
	return best, nil
}

// halving adds up the rounds of an operation by halving, if there is that way.
func (n ringModel) halving(numbers int) (all operationCost, ok bool) {
	for _, bytes := range allreduce.Halving(0, n.Workers, numbers) {
		all.time += n.passes(int64(bytes)) + n.Latency + n.Message + n.handling(int64(bytes))
		all.sent += int64(bytes)
		all.messages++
	}
	return all, all.messages > 0
}

// ring follows the messages of an operation round the ring.
func (n ringModel) ring(numbers int) (operationCost, error) {
	plan, err := allreduce.NewSchedule(0, n.Workers, numbers, allreduce.Options{})
	if err != nil {
		return operationCost{}, err
	}
	total, ahead := plan.Messages(), plan.Ahead()
	arrivals := make([]time.Duration, ahead) // of the messages on their way
	var link, now time.Duration              // when the link is free, and how far the rank is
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

// passes returns the time in which the link sends some bytes.
func (n ringModel) passes(bytes int64) time.Duration {
	if n.BytesPerSecond == 0 {
		return 0
	}
	return seconds(float64(bytes) / n.BytesPerSecond)
}

func (n ringModel) handling(bytes int64) time.Duration { return seconds(float64(bytes) * n.Handling) }

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
