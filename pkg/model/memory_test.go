package model

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func TestBatchesFitIntoMemory(t *testing.T) {
	p := open(t, "testdata/flats.safetensors", Options{}).parts
	for _, c := range []struct {
		free          float64
		threads, rows int
	}{{p.Plan.PredictMemory(1), 1, 1}, {2 * p.Plan.PredictMemory(10), 1, 10}, {8 * p.Plan.PredictMemory(10), 4, 10}, {1e12, 4, maxRows}} {
		if rows, err := p.rowsWithin(c.free, c.threads); rows != c.rows || err != nil {
			t.Errorf("%+v: %d rows, %v", c, rows, err)
		}
	}
	if _, err := p.rowsWithin(p.Plan.PredictMemory(1)-1, 1); err == nil || !strings.Contains(err.Error(), "to compute one record") {
		t.Error(err)
	}
}

func TestTextsFitIntoMemory(t *testing.T) {
	m := fineTuned(t, t.TempDir(), "llama", "language", "mode: full", "")
	token, err := m.Plan().DecoderMemory(1, 1)
	noError(t, err)
	if _, err := m.parts.rowsWithin(token-1, 1); err == nil {
		t.Error("a model is opened without memory for a token")
	}
	if err := m.pool.run(1<<40, 1, nil); !strings.Contains(fmt.Sprint(err), "GB are free") {
		t.Errorf("a huge batch: %v", err)
	}
	short, long := Choice{MaxTokens: 1}, Choice{MaxTokens: 60}
	first, err := m.Complete("a", long)
	noError(t, err)
	m.pool.decoders.limit = m.pool.decoders.live[0].bytes
	if _, err := m.Complete("a", short); !strings.Contains(fmt.Sprint(err), "try again later") {
		t.Errorf("beside another text: %v", err)
	}
	runtime.KeepAlive(first)
	m.pool.decoders.limit--
	if _, err := m.Complete("a", long); !strings.Contains(fmt.Sprint(err), "shorten the prompt") {
		t.Errorf("beyond the limit: %v", err)
	}
	_, err = m.Complete("a", short) // the first text is garbage
	noError(t, err)
}

func TestDecoderMemoryCoversTheCache(t *testing.T) {
	const tokens = 50_000
	m := fineTuned(t, t.TempDir(), "llama", "language", "mode: full", "")
	var before, planned, made runtime.MemStats
	runtime.ReadMemStats(&before)
	estimate, err := m.Plan().DecoderMemory(1, tokens)
	noError(t, err)
	runtime.ReadMemStats(&planned)
	_, err = nn.NewDecoder(m.pool.params, nn.Choice{}, []int32{1}, tokens)
	noError(t, err)
	runtime.ReadMemStats(&made)
	if cost, used := planned.TotalAlloc-before.TotalAlloc, made.TotalAlloc-planned.TotalAlloc; float64(used) > estimate || cost > used/5 {
		t.Errorf("the decoder takes %d bytes; the estimate is %.0f, and takes %d", used, estimate, cost)
	}
}
