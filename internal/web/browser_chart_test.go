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
