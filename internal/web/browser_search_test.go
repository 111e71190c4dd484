//go:build browser

package web

import (
	"errors"
	"fmt"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// searched returns a store with a search whose trials r0 to r2 began in the order 0, 2, 1, and a run in between.
func searched(t *testing.T) runs.Store {
	t.Helper()
	s := runs.Store{Dir: t.TempDir()}
	for _, n := range []int{0, 2, 9, 1} {
		loss := float64(n+1) / 8
		run := runs.Run{ID: fmt.Sprint("r", n), Settings: []string{fmt.Sprint("lr=", n)}}
		if n != 9 {
			run.Trial = &runs.Trial{Search: "s", Number: n, Baseline: n == 0, Split: "validation", Metric: "loss", Maximize: true, Done: true, Result: jobjson.Number(loss), Best: n == 2}
		}
		finished(t, s, run, loss, nil)
	}
	return s
}

// A search is one group with numbered trials and a marked winner.
func TestBrowserGroupsASearch(t *testing.T) {
	b := open(t, Config{Runs: searched(t)})
	const names = `[...document.querySelectorAll('.runs .group td[colspan], td.name')].map((e) => e.textContent).join('|') === `
	b.wait(names + `'▾s 2 trials, best: Trial 2 ★|Baseline|Trial 1|Trial 2 ★|r9'`)
	b.run(`document.getElementById('draw search s').click()`)
	b.wait(`document.querySelector('.legend').textContent.includes('Trial 2 ★') && document.querySelector('.legend').children.length === 3`)
	b.run(`document.getElementById('fold s').click()`)
	b.wait(names + `'▸s 2 trials, best: Trial 2 ★|r9'`)
	b.run(`document.querySelector('.group a').click()`)
	b.wait(`document.querySelector('.trials .best')?.textContent.startsWith('2, best') && !document.querySelector('.search').hidden`)
}

// A comparison shows validation curves, and its URL restores it.
func TestBrowserLinksToAComparison(t *testing.T) {
	b := open(t, Config{Runs: searched(t)})
	b.wait(`document.getElementById('draw r1')?.checked`)
	b.run(`document.getElementById('draw r9').click(); [...document.querySelectorAll('.tabs button')].find((e) => e.textContent === 'Compare').click()`)
	const compared = `!document.querySelector('.compare').hidden && document.querySelector('.compare thead')?.textContent === 'Trial 1r9' && `
	b.wait(compared + chart("loss", "loss: Trial 1 validation 0.25, r9 validation 1.25") + "&& !" + chart("loss", "training"))
	b.run(`document.getElementById('training curves').click()`)
	b.wait(`location.hash === '#/?view=compare&run=r1&run=r9&training=1'`)
	b.run(`window.old = true; history.replaceState(null, '', location.hash + '&run=deleted'); setTimeout(() => location.reload())`)
	b.wait(`!window.old && ` + compared + chart("loss", "r9 training 7") + "&&" + chart("loss", "Trial 1 validation 0.25"))
}

// finished adds a run with one epoch to the store.
func finished(t *testing.T, s runs.Store, run runs.Run, loss float64, metrics map[string]float64) {
	t.Helper()
	r, err := s.Begin(run)
	if err != nil {
		t.Fatal(err)
	}
	job := &pb.Job{State: pb.JobState_JOB_STATE_SUCCEEDED, SpecYaml: []byte("name: " + run.ID), SubmittedAt: timestamppb.Now(), EndedAt: timestamppb.Now(),
		History: []*pb.EpochResult{{ValidationLoss: &loss, ValidationMetrics: metrics, GlobalStep: 1}}}
	if err := errors.Join(r.Update(job, []*pb.StepPoint{{GlobalStep: 1, Loss: 7}}), r.Close(nil, "")); err != nil {
		t.Fatal(err)
	}
}

// The axis of the loss fits the healthy runs, whose losses are 0.125 to 0.375.
func TestBrowserLeavesADivergedRunOffTheScale(t *testing.T) {
	s := searched(t)
	finished(t, s, runs.Run{ID: "wild"}, 1e9, nil)
	b := open(t, Config{Runs: s})
	b.wait(`document.getElementById('draw wild')?.checked`)
	b.run(`document.getElementById('draw r0').click(); document.getElementById('draw r2').click()`)
	b.wait(`document.querySelector('.legend').textContent === 'wild (off the scale)BaselineTrial 2 ★'`)
	b.wait(`document.querySelector('canvas[aria-label^="loss:"]').getAttribute('aria-description') === 'axis from 0.1167 to 0.3833'`)
}

// Trials show what their search ranks by, although the newest run has another metric.
func TestBrowserShowsTheMetricOfEachSearch(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	trial := &runs.Trial{Search: "s", Number: 1, Split: "validation", Metric: "rmse", Done: true, Result: 4}
	finished(t, s, runs.Run{ID: "houses", Trial: trial}, 1, map[string]float64{"mae": 3, "rmse": 4})
	finished(t, s, runs.Run{ID: "digits"}, 1, map[string]float64{"accuracy": 0.5})
	b := open(t, Config{Runs: s})
	b.wait(`[...document.querySelectorAll('.runs td.number')].map((e) => e.textContent).join('|') === 'validation accuracy 0.5|validation rmse 4'`)
}
