//go:build linux

package main

import (
	"bytes"
	"io/fs"
	"os"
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

func TestChartHasOnlyEqualWork(t *testing.T) {
	measured := func(steps int, rate float64) result {
		return result{Work: work{Steps: steps}, Runs: map[string][]run{ours: {{Rate: rate}}, theirs: {{Rate: 2}}}}
	}
	bars := results{"resnet18": measured(20, 1), "vit": measured(20, 3), "distilbert": measured(20, 4), "smollm2": measured(2, 4)}.bars().bars
	if len(bars) != 2 || bars[0].ratios[0] != 1.5 || bars[1].title != "ResNet-18" {
		t.Errorf("bars %v, want ViT at 1.5 and then ResNet-18", bars)
	}
}
