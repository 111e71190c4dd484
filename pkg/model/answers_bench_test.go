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
	var records string
	for _, split := range []string{"train", "test"} {
		text, err := os.ReadFile("../../examples/orders/data/" + split + ".jsonl")
		check(err)
		records += string(text)
	}
	var batched, single time.Duration
	for b.Loop() {
		var answers []string
		began := time.Now()
		for p, err := range m.PredictInput(b.Context(), strings.NewReader(records), "orders") {
			check(err)
			answers = append(answers, p.Text)
		}
		batched += time.Since(began)
		began = time.Now()
		for i, line := range strings.Split(strings.TrimSpace(records), "\n") {
			var chat struct{ Messages []model.Message }
			check(json.Unmarshal([]byte(line), &chat))
			got, err := m.Generate(chat.Messages[1].Content, model.DefaultMaxTokens, model.Choice{})
			if check(err); got != answers[i] {
				b.Fatalf("prompt %d: %q alone, %q in a batch", i+1, got, answers[i])
			}
		}
		single += time.Since(began)
	}
	b.ReportMetric(batched.Seconds()/float64(b.N), "batched-s")
	b.ReportMetric(single.Seconds()/float64(b.N), "single-s")
	b.ReportMetric(float64(single)/float64(batched), "speedup")
}
