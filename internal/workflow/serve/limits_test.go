package serve

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// A body that is beyond a limit costs a small multiple of its size. Garbage counts too.
func TestLimitsApplyBeforeTheWork(t *testing.T) {
	const size = 2 << 20
	large := func(c *Config) { c.Body = 2 * size }
	table, images, chat, embed := start(t, flats, large), start(t, resnet, large), start(t, chatModel(t), large), start(t, embeddingModel(t), large)
	fill := func(unit string) string { return strings.Repeat(unit, size/len(unit)) }
	const infer = "/v2/models/m/infer"
	for _, c := range []struct {
		server     *Server
		path, body string
		status     int
	}{
		{table, "/predict", "[" + fill(`{"x":1},`) + "{}]", 413},
		{table, "/predict", `{"area": [` + fill("1,") + "1]}", 413},
		{table, infer, `{"inputs": [` + fill("{},") + "{}]}", 413},
		{table, infer, `{"inputs": [{"name": "area", "datatype": "FP32", "shape": [1], "data": [` + fill("1,") + "1]}]}", 400},
		{images, infer, `{"inputs": [{"name": "image", "datatype": "UINT8", "shape": [1, 3, 40, 40], "data": [` + fill("1,") + "1]}]}", 400},
		{embed, "/v1/embeddings", `{"input": [` + fill(`"",`) + `""]}`, 413},
		{embed, "/v1/embeddings", `{"input": "` + fill("w4 ") + `"}`, 200},
		{chat, "/v1/completions", `{"prompt": "` + fill("ab ") + `"}`, 400},
		{chat, "/v1/chat/completions", `{"messages": [{"role": "user", "content": "` + fill("ab ") + `"}]}`, 400},
		{chat, "/v1/chat/completions", `{"messages": [` + fill("{},") + `{}]}`, 413},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w := send(c.server, c.path, c.body)
		runtime.ReadMemStats(&after)
		times := (after.TotalAlloc - before.TotalAlloc) / size
		if w.Code != c.status || times > 24 {
			t.Errorf("%s %.60s: %d %.200s, after allocating %d times the body", c.path, c.body, w.Code, w.Body, times)
		}
	}
}

func TestCountValues(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var perDepth [4]int
		var draw func(depth int) any
		draw = func(depth int) any {
			if depth == len(perDepth) || random.IntN(3) == 0 {
				return `a,"[{\`[:random.IntN(7)]
			}
			list, object := []any{}, map[string]any{}
			for i := range 1 + random.IntN(3) {
				perDepth[depth]++
				list = append(list, draw(depth+1))
				object[fmt.Sprint(i, `,\`)] = list[i]
			}
			return []any{list, object}[random.IntN(2)]
		}
		text, err := json.Marshal(draw(0))
		must(t, err)
		want := 0
		for depth, n := range perDepth {
			if want += n; countValues(text, depth+1) != want {
				t.Fatalf("%s has %d values down to depth %d, want %d", text, countValues(text, depth+1), depth+1, want)
			}
		}
	}
}

func TestStalledUploadsLeaveRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 4000
		s := start(t, flats, func(c *Config) { c.Body = size })
		r := run(t, s)
		for range 8 {
			r.post(t, size, strings.Repeat(" ", size-1))
		}
		if held := s.buffered.Load(); held != 4*(size-1) {
			t.Errorf("the stalled uploads hold %d bytes", held)
		}
		decoded[any](t, send(s, "/predict", flat))
		decoded[any](t, send(s, "/predict", flat+strings.Repeat(" ", size/3)))
	})
}

// leaving is the context of a client that leaves after the server has looked at it a number of times.
type leaving struct {
	context.Context
	looks int
}

func (c *leaving) Err() error {
	if c.looks--; c.looks < 0 {
		return context.Canceled
	}
	return nil
}

func TestWorkOnAPromptStopsWithItsClient(t *testing.T) {
	dir := chatModel(t)
	hubtest.Edit(t, dir, "config.json", map[string]any{"max_position_embeddings": 1024})
	s, prompt := start(t, dir), strings.Repeat("ab", 400)
	body := `{"temperature": 0, "max_tokens": 8, "prompt": "` + prompt + `"}`
	if w := sendWithin(&leaving{t.Context(), 5}, s, "/v1/completions", body); w.Body.Len() > 0 || s.stats.generated.Load() > 0 {
		t.Errorf("%d tokens were generated, and the answer is %s", s.stats.generated.Load(), w.Body)
	}

	want := decoded[struct{ Choices []struct{ Text string } }](t, send(s, "/v1/completions", body)).Choices[0].Text
	text, err := s.current.Complete(prompt, model.Choice{MaxTokens: 8})
	must(t, err)
	if _, err := text.NextContext(&leaving{t.Context(), 5}); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	got := ""
	for next, err := text.Next(); err == nil; next, err = text.Next() {
		got += next
	}
	if got != want || want == "" {
		t.Errorf("after an interruption the text is %q, want %q", got, want)
	}
}

// The weights of a network do not bound its activations. The file is one step of training on images of
// 28 x 28 pixels, with the model [upsample: 2, upsample: 2, upsample: 2, global_avg_pool, dense: 2].
func TestModelThatNeedsTooMuchMemoryIsNotLoaded(t *testing.T) {
	small := read(t, "testdata/upsample.safetensors")
	end := 8 + binary.LittleEndian.Uint64([]byte(small))
	header := strings.ReplaceAll(small[8:end], "upsample: 2", "upsample: 64")
	path := filepath.Join(t.TempDir(), "m.safetensors")
	must(t, os.WriteFile(path, []byte(small), 0o600))
	var logged strings.Builder
	s := start(t, path, func(c *Config) { c.Log.SetOutput(&logged) })
	must(t, os.WriteFile(path, append(binary.LittleEndian.AppendUint64(nil, uint64(len(header))), header+small[end:]...), 0o600))
	if s.reload(t.Context()); !strings.Contains(logged.String(), "the previous model stays: m needs") {
		t.Errorf("the log says %q", &logged)
	}
	decoded[any](t, send(s, "/v2/models/m/infer", `{"inputs": [{"name": "image", "datatype": "UINT8", "shape": [1, 1, 28, 28], "data": [`+strings.Repeat("0,", 783)+`0]}]}`))
}
