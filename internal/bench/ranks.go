package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
)

// ranks holds the processes of a benchmark ring. Each process reads commands from its standard input (>) and replies on
// its standard output (<):
//
//	> rank world arithmetic segmentBytes rate latency tcp host   < address
//	> address0 address1 …                                       < ok
//	> check|sum|tcp bytes                                       < seconds and CPU seconds     (repeated)
//	end of input
//
// "sum" runs an all-reduce. "check" does so on a test pattern and verifies the result. "tcp" passes the same number of
// bytes around the ring over bare TCP.
type ranks []*rankProcess

type rankProcess struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Scanner
}

// startRanks starts the processes and connects them into a ring. hello returns the line of arguments to send to a rank
// first.
func startRanks(ctx context.Context, world int, command func(ctx context.Context, rank int) *exec.Cmd, hello func(rank int) string) (_ ranks, err error) {
	var rs ranks
	defer func() {
		if err != nil {
			err = errors.Join(err, rs.stop())
		}
	}()
	for rank := range world {
		r := &rankProcess{cmd: command(ctx, rank)}
		if r.in, err = r.cmd.StdinPipe(); err != nil {
			return nil, err
		}
		out, err := r.cmd.StdoutPipe()
		if err != nil {
			return nil, err
		}
		r.out = bufio.NewScanner(out)
		if err := r.cmd.Start(); err != nil {
			return nil, fmt.Errorf("cannot start the benchmark process of rank %d: %w", rank, err)
		}
		rs = append(rs, r)
	}
	addresses, err := rs.ask(hello)
	if err != nil {
		return nil, err
	}
	_, err = rs.ask(func(int) string { return strings.Join(addresses, " ") + "\n" })
	return rs, err
}

// ask sends a line to every rank, and then reads a line from each.
func (rs ranks) ask(line func(rank int) string) ([]string, error) {
	for i, r := range rs {
		if _, err := io.WriteString(r.in, line(i)); err != nil {
			return nil, fmt.Errorf("the benchmark process of rank %d failed: %w", i, err)
		}
	}
	answers := make([]string, len(rs))
	for i, r := range rs {
		if !r.out.Scan() {
			return nil, fmt.Errorf("the benchmark process of rank %d exited before it reported a result: %w", i, errors.Join(r.out.Err(), io.ErrUnexpectedEOF))
		}
		answers[i] = r.out.Text()
	}
	return answers, nil
}

// sample is one measurement: the wall time of the slowest rank, and the total CPU time of all ranks, in seconds.
type sample struct{ seconds, cpu float64 }

// do makes all ranks execute a command on a vector of n bytes, and returns their combined timing.
func (rs ranks) do(order string, n int64) (sample, error) {
	answers, err := rs.ask(func(int) string { return fmt.Sprintln(order, n) })
	var all sample
	for i, a := range answers {
		var one sample
		if _, parse := fmt.Sscan(a, &one.seconds, &one.cpu); parse != nil {
			return sample{}, fmt.Errorf("the benchmark process of rank %d printed %q instead of a measurement: %w", i, a, parse)
		}
		all.seconds, all.cpu = max(all.seconds, one.seconds), all.cpu+one.cpu
	}
	return all, err
}

// stop makes all processes exit by closing their input, and waits for them. It may be called more than once.
func (rs ranks) stop() error {
	for _, r := range rs {
		r.in.Close()
	}
	var errs []error
	for i, r := range rs {
		if r.cmd.ProcessState != nil {
			continue
		}
		if err := r.cmd.Wait(); err != nil {
			errs = append(errs, fmt.Errorf("the benchmark process of rank %d failed: %w", i, err))
		}
	}
	return errors.Join(errs...)
}
