package display

import (
	"bytes"
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestFormats(t *testing.T) {
	for v, want := range map[float64]string{
		0: "0.0000", 0.12345: "0.1235", 0.00012345: "1.234e-04", 12.3456: "12.35", 51234.5: "51234", 2601323.1: "2601323", 1e12: "1.000e+12", math.Inf(1): "+Inf",
	} {
		if got := Number(v); got != want {
			t.Errorf("number(%v) = %q, want %q", v, got, want)
		}
	}
	for v, want := range map[int64]string{0: "0", 999: "999", 1000: "1,000", -1234567: "-1,234,567"} {
		if got := Thousands(v); got != want {
			t.Errorf("thousands(%d) = %q, want %q", v, got, want)
		}
	}
	if got := Bar(0.5, 12); got != "[#####.....]" {
		t.Errorf("bar %q", got)
	}
}

func TestRecordAsText(t *testing.T) {
	got, err := FieldsOf(struct {
		Bench string  `json:"bench"`
		GBps  float64 `json:"gbps"`
		Bytes int     `json:"bytes"`
	}{"allreduce", 1.23456, 64})
	if diff := cmp.Diff([]string{"bench=allreduce", "gbps=1.2346", "bytes=64"}, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got)\n%s", err, diff)
	}
}

// What was read is shown while it lasts, and only what was sent at the end.
func TestTransferShowsReadingAndSending(t *testing.T) {
	for _, c := range []struct {
		terminal, sent bool
		want           string
	}{
		{false, true, "reading 2 files: 1.0 KiB of 4.0 KiB\nsending 2 files: 5 bytes of 6 bytes\n"},
		{false, false, "reading 2 files: 1.0 KiB of 4.0 KiB\n"},
		{true, true, "\rreading 2 files: 1.0 KiB of 4.0 KiB\x1b[K\rsending 2 files: 5 bytes of 6 bytes\x1b[K\n"},
		{true, false, "\rreading 2 files: 1.0 KiB of 4.0 KiB\x1b[K\r\x1b[K"},
	} {
		var out bytes.Buffer
		s := NewTransfer(&out, "")
		s.terminal = c.terminal
		s.shown = time.Time{} // long ago
		show := s.Of(2)
		show("reading", 1024, 4096)
		show("reading", 4096, 4096)
		if c.sent {
			show("sending", 5, 6)
		}
		s.End()
		if out.String() != c.want {
			t.Errorf("terminal %v, sent %v: %q, want %q", c.terminal, c.sent, &out, c.want)
		}
	}
}
