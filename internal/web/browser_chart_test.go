//go:build browser

package web

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/browser"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestBrowserFitsTheLabelsOfAxes(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	b := open(t, Config{Runs: s})
	b.run(`var clipped = [];
		const { fillText } = CanvasRenderingContext2D.prototype;
		CanvasRenderingContext2D.prototype.fillText = function (text, x, y) {
			const box = this.measureText(text);
			if (x < box.actualBoundingBoxLeft || x + box.actualBoundingBoxRight > this.canvas.clientWidth) clipped.push(text);
			fillText.call(this, text, x, y);
		}`)

	r, err := s.Begin(runs.Run{ID: "a"})
	b.check(err)
	b.check(r.Update(&pb.Job{Id: "a", State: pb.JobState_JOB_STATE_SUCCEEDED}, []*pb.StepPoint{
		{GlobalStep: 1, Loss: -0.000101, LearningRate: 0.000301}, {GlobalStep: 8000, Loss: -0.000102, LearningRate: 0.000302}}))
	b.check(r.Close(nil, ""))
	b.run(`location.hash = '#/run/a'`)
	b.wait(chart("learning rate", "0.000302"))

	if clipped, err := browser.Evaluate[[]string](b.Page, "clipped"); err != nil || len(clipped) > 0 {
		t.Errorf("the labels %q are clipped: %v", clipped, err)
	}
}

// The run "long" has a validation loss of 3 at step 100 and of 1 at step 200. The run "short" ends at step 100.
func TestBrowserReadsCurvesOnlyWhereTheyAre(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	history := []*pb.EpochResult{{GlobalStep: 100, ValidationLoss: new(3.0)}, {Epoch: 1, GlobalStep: 200, ValidationLoss: new(1.0)}}
	b := open(t, Config{Runs: s})
	for id, epochs := range map[string]int{"short": 1, "long": 2} {
		r, err := s.Begin(runs.Run{ID: id})
		b.check(err)
		b.check(r.Update(&pb.Job{Id: id, State: pb.JobState_JOB_STATE_SUCCEEDED, History: history[:epochs]}, nil))
		b.check(r.Close(nil, ""))
	}

	b.run(`location.hash = '#/?run=long&run=short'`)
	b.wait(chart("loss", "long validation 1, short validation 3"))
	b.run(`var press = (key, times) => { while (times--) document.querySelector('.plot canvas').dispatchEvent(new KeyboardEvent('keydown', { key })); }`)
	b.run(`press('ArrowRight', 40)`)
	b.wait(texts(".tip b, .tip span, .tip output", "step 180|long validation at step 200|1"))

	b.run(`press('ArrowLeft', 15); press('+', 1)`)
	const between = `document.querySelector('.plot canvas').getAttribute('aria-description') === 'axis from 1.467 to 2.533'`
	b.wait(between + `&& location.hash.endsWith('zoom=125&zoom=175')`)
	b.run(`window.old = true; setTimeout(() => location.reload())`)
	b.wait(`!window.old && ` + between)
}
