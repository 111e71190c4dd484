//go:build linux

package main

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// BenchmarkSerialFraction reports the CPU time that preparing a further token takes, and the part of it that
// the calling goroutine spends, which more cores do not shorten.
func BenchmarkSerialFraction(b *testing.B) {
	const few, many = 0.1, 10.1 // million tokens
	for name, layout := range map[string]string{"plain": "one", "jsonl": "parts"} {
		b.Run(name, func(b *testing.B) {
			var serial, all float64
			for b.Loop() {
				fixedSerial, fixed := prepareText(b, settings{layout: layout, millions: few})
				s, a := prepareText(b, settings{layout: layout, millions: many})
				serial, all = serial+s-fixedSerial, all+a-fixed
			}
			b.ReportMetric(all/float64(b.N)/(many-few)/1e6, "cpu-ns/token")
			b.ReportMetric(100*serial/all, "%serial")
		})
	}
}

// prepareText returns the CPU nanoseconds of this goroutine and of the process.
func prepareText(b *testing.B, s settings) (serial, all float64) {
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	now := func(clock int32) float64 {
		var t unix.Timespec
		check(unix.ClockGettime(clock, &t))
		return float64(t.Nano())
	}
	dir := b.TempDir()
	_, err := s.generate(b.Context(), dir)
	check(err)
	text, err := os.ReadFile(filepath.Join(dir, "job.yaml"))
	check(err)
	var reader job.Reader
	reader.Decoding.Cache = b.TempDir()
	spec, err := reader.Decode("job.yaml", text, nil)
	check(err)

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	serial, all = now(unix.CLOCK_THREAD_CPUTIME_ID), now(unix.CLOCK_PROCESS_CPUTIME_ID)
	_, err = prepare.Outline(b.Context(), spec, dir)
	check(err)
	return now(unix.CLOCK_THREAD_CPUTIME_ID) - serial, now(unix.CLOCK_PROCESS_CPUTIME_ID) - all
}
