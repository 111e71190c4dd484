package model_test

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/model"
)

// BenchmarkAnswers answers the 100 prompts of examples/orders in batches and one by one, and requires equal answers.
func BenchmarkAnswers(b *testing.B) {
	path := os.Getenv("LOCKSTEP_BENCH_MODEL")
	if path == "" {
		b.Skip("LOCKSTEP_BENCH_MODEL names no model file")
	}
	check := func(err error) {
		if b.Helper(); err != nil {
			b.Fatal(err)
		}
	}
	m, err := model.Open(path, model.Options{})
	check(err)
	defer m.Close()
	var batched, single time.Duration
	for b.Loop() {
		for _, file := range []string{"../../examples/orders/data/train.jsonl", "../../examples/orders/data/test.jsonl"} {
			var answers []string
			began := time.Now()
			for p, err := range m.PredictFile(b.Context(), file) {
				check(err)
				answers = append(answers, p.Text)
			}
			batched += time.Since(began)
			text, err := os.ReadFile(file)
			check(err)
			began = time.Now()
			for i, line := range strings.Split(strings.TrimSpace(string(text)), "\n") {
				var chat struct{ Messages []model.Message }
				check(json.Unmarshal([]byte(line), &chat))
				got, err := m.Generate(chat.Messages[1].Content, model.DefaultMaxTokens, model.Choice{})
				if check(err); got != answers[i] {
					b.Fatalf("%s line %d: %q alone, %q in a batch", file, i+1, got, answers[i])
				}
			}
			single += time.Since(began)
		}
	}
	b.ReportMetric(batched.Seconds()/float64(b.N), "batched-s")
	b.ReportMetric(single.Seconds()/float64(b.N), "single-s")
	b.ReportMetric(float64(single)/float64(batched), "speedup")
}
