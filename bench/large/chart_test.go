//go:build linux

package main

import (
	"bytes"
	"io/fs"
	"os"
	"reflect"
	"testing"
)

func TestChartShowsTheRecordedResults(t *testing.T) {
	repository := os.DirFS("../..")
	all, err := readBars(repository)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := fs.ReadFile(repository, chartFile); err != nil || !bytes.Equal(got, chart(all)) {
		t.Errorf("%s is out of date; run go run ./bench/large chart (%v)", chartFile, err)
	}
}

func TestChartHasSteadyJobsInTheirDefaultPrecision(t *testing.T) {
	measured := func(steps int, mixedByDefault bool) result {
		return result{Work: work{Steps: steps}, MixedByDefault: mixedByDefault, Trial: trial{"default": 1},
			Runs: map[string][]run{ours: {{Seconds: 6}}, mixed: {{Seconds: 2}}, theirs: {{Seconds: 3}}}}
	}
	got := results{"resnet18": measured(13, false), "vit": measured(20, true), "smollm2": measured(12, true)}.bars().bars
	if want := []bar{{"ViT-B/16, full", "mixed", "float32, default BLAS", []float64{1.5}}, {"ResNet-18", "float32", "float32, default BLAS", []float64{0.5}}}; !reflect.DeepEqual(got, want) {
		t.Errorf("bars %v, want %v", got, want)
	}
}
