package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// AllReduceRank runs one rank of the AllReduce benchmark. It reads one command per input line, and writes a reply to
// each. It returns at the end of the input.
func AllReduceRank(ctx context.Context, in io.Reader, out io.Writer) error {
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 1<<16)
	if !lines.Scan() {
		return fmt.Errorf("`lockstep bench rank` is an internal command that other benchmarks start; do not run it directly. "+
			"It received no arguments on standard input: %w", errors.Join(lines.Err(), io.ErrUnexpectedEOF))
	}
	r := &benchRank{out: out}
	if _, err := fmt.Sscan(lines.Text(), &r.rank, &r.world, &r.kind, &r.segment, &r.link.Rate, &r.link.Latency, &r.link.tcp, &r.link.host); err != nil {
		return fmt.Errorf("bench rank: cannot parse the arguments %q on standard input: %w", lines.Text(), err)
	}
	if err := (AllReduceOptions{World: r.world}).Validate(); err != nil {
		return fmt.Errorf("bench rank: %w", err)
	}
	if err := r.serve(ctx, lines); err != nil {
		return fmt.Errorf("bench rank %d: %w", r.rank, err)
	}
	return nil
}

// benchRank is one process of the ring.
type benchRank struct {
	rank, world, segment int
	kind                 string // kind is the element type: int32 or float32.
	link                 transport
	out                  io.Writer
	ring                 *allreduce.Ring
	bare                 *tcpRing
	ints                 []int32
	floats               []float32
}

// serve joins the ring whose addresses are on the next input line, and then executes commands.
func (r *benchRank) serve(ctx context.Context, lines *bufio.Scanner) error {
	l, err := r.link.listen()
	if err != nil {
		return err
	}
	defer l.Close()
	return inRing(ctx, r.rank, r.link, r.out, lines, l.Addr().String(), func(conn *allreduce.Conn, bare []string) error {
		if r.bare, err = newTCPRing(ctx, l, bare, r.rank); err != nil {
			return err
		}
		defer r.bare.close()
		return r.runCommands(ctx, conn, lines)
	})
}

// runCommands executes one command per input line, and replies with the wall time and CPU time that it took.
func (r *benchRank) runCommands(ctx context.Context, conn *allreduce.Conn, lines *bufio.Scanner) (err error) {
	if r.ring, err = conn.Ring(ringOptions(r.link, r.segment)); err != nil {
		return err
	}
	fmt.Fprintln(r.out, "ok")
	together := make([]int32, 1)
	for lines.Scan() {
		var order string
		var n int64
		if _, err := fmt.Sscan(lines.Text(), &order, &n); err != nil {
			return fmt.Errorf("cannot parse the command %q from the benchmark's main process: %w", lines.Text(), err)
		}
		r.prepare(order, int(n/4))
		// This small all-reduce is a barrier, so that all ranks start together.
		if err := r.ring.SumInt32(ctx, together); err != nil {
			return err
		}
		begin, cpu := preciseNow(), machine.CPUTime()
		if order == "tcp" {
			err = r.bare.pass(n)
		} else {
			err = r.sum(ctx)
		}
		took := preciseNow().Sub(begin)
		cpu = machine.CPUTime() - cpu
		if err == nil && order == "check" {
			err = r.check()
		}
		if err != nil {
			return err
		}
		fmt.Fprintln(r.out, took.Seconds(), cpu.Seconds())
	}
	return lines.Err()
}

func (r *benchRank) sum(ctx context.Context) error {
	if r.kind == "float32" {
		return r.ring.SumFloat32(ctx, r.floats)
	}
	return r.ring.SumInt32(ctx, r.ints)
}

// prepare sizes the vector to n elements. For the command "check", it fills the vector with a test pattern.
func (r *benchRank) prepare(order string, n int) {
	if r.kind == "float32" {
		r.floats = vector(r.floats, n)
	} else {
		r.ints = vector(r.ints, n)
	}
	if order == "check" {
		fillPattern(r.floats, r.rank)
		fillPattern(r.ints, r.rank)
	}
}

// check returns an error unless the vector holds the sum of all ranks' test patterns.
func (r *benchRank) check() error {
	return errors.Join(checkPatternSum(r.floats, r.world), checkPatternSum(r.ints, r.world))
}

// vector returns a slice of length n. It reuses the memory of old if that is large enough.
func vector[T byte | int32 | float32](old []T, n int) []T {
	if cap(old) < n {
		return make([]T, n)
	}
	return old[:n]
}

// period is the number of elements after which the test pattern repeats.
const period = 1009

// fillPattern fills v with the test pattern of a rank. The values are small integers, so their sums are exact in
// float32.
func fillPattern[T int32 | float32](v []T, rank int) {
	for i := range v {
		v[i] = T((i + 7*rank) % period)
	}
}

// checkPatternSum returns an error unless v holds the sum of all ranks' test patterns.
func checkPatternSum[T int32 | float32](v []T, world int) error {
	var want [period]T
	for i := range want {
		for rank := range world {
			want[i] += T((i + 7*rank) % period)
		}
	}
	for i, x := range v {
		if x != want[i%period] {
			return fmt.Errorf("the all-reduce gave a wrong sum: element %d is %v instead of %v", i, x, want[i%period])
		}
	}
	return nil
}
