package jobview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// part is a part of a line. If the line is too long for the terminal, the parts with the
// highest weight are left out first. Parts of weight 0 always stay.
type part struct {
	text   string
	weight int
}

// always returns parts that always stay.
func always(texts ...string) []part { return weighing(0, texts...) }

// weighing returns parts of the same weight. The last of them is left out first.
func weighing(weight int, texts ...string) []part {
	parts := make([]part, len(texts))
	for i, t := range texts {
		parts[i] = part{t, weight}
	}
	return parts
}

// fit joins parts to a line, and leaves out parts until it has at most width columns. A width
// of 0 means no limit.
func fit(width int, parts []part) string {
	parts = slices.Clone(parts)
	for {
		texts := make([]string, len(parts))
		least := -1
		for i, p := range parts {
			texts[i] = display.OneLine(p.text)
			if p.weight > 0 && (least < 0 || p.weight >= parts[least].weight) {
				least = i
			}
		}
		line := strings.Join(texts, display.Gap)
		if width <= 0 || least < 0 || utf8.RuneCountInString(line) <= width {
			return line
		}
		parts = slices.Delete(parts, least, least+1)
	}
}

// EpochLine returns the measurements of an epoch, or of the start, in at most width columns; 0 means no limit.
func EpochLine(e *pb.EpochResult, epochs int32, width int) string {
	digits := len(fmt.Sprint(epochs))
	parts := always(fmt.Sprintf("epoch %*d/%d", digits, e.GetEpoch()+1, epochs), "train: loss "+display.Number(e.GetTrainLoss()))
	if e.GetEpoch() < 0 {
		parts = always("start")
	}
	parts = append(parts, weighing(1, display.MetricTexts("", e.GetTrainMetrics())...)...)
	for _, m := range []struct {
		on      string
		loss    *float64
		metrics map[string]float64
	}{{"validation", e.ValidationLoss, e.GetValidationMetrics()}, {"test", e.TestLoss, e.GetTestMetrics()}} {
		if m.loss != nil {
			parts = append(parts, always(m.on+": loss "+display.Number(*m.loss))...)
			parts = append(parts, always(display.MetricTexts("", m.metrics)...)...)
		}
	}
	if e.GetKept() {
		parts = append(parts, always("best")...)
	}
	if s := e.GetSeconds(); s > 0 { // unknown if the workers changed during the epoch
		parts = append(parts, part{fmt.Sprintf("%.1f s", s), 2})
	}
	return fit(width, parts)
}

// newestResult returns the held-out loss and metrics of the newest epoch for the bar, or nil if it has none.
func newestResult(history []*pb.EpochResult) []part {
	if len(history) == 0 {
		return nil
	}
	switch e := history[len(history)-1]; {
	case e.ValidationLoss != nil:
		return append(always("validation "+display.Number(e.GetValidationLoss())), weighing(4, display.MetricTexts("", e.GetValidationMetrics())...)...)
	case e.TestLoss != nil:
		return append(always("test "+display.Number(e.GetTestLoss())), weighing(4, display.MetricTexts("", e.GetTestMetrics())...)...)
	}
	return nil
}

// status returns a line with the fraction of the steps that are done, loss, metrics, speed and
// time left. On a terminal, whose width is not 0, a bar fills the rest of the line.
func (p *progress) status(j *pb.Job, now time.Time, width int) string {
	total, step, share := p.specs.TotalSteps(j), p.position(j), 0.0

	var result []part
	ofEpoch, ofSpeed := 2, 0 // weights
	if p.condenses(j) {      // no other line has the epoch and its result
		result, ofEpoch = newestResult(j.GetHistory()), 1
	}
	if result != nil {
		ofSpeed = 3
	}

	epoch := cmp.Or(p.point.GetCursor(), j.GetCursor()).GetEpoch()
	parts := weighing(ofEpoch, fmt.Sprintf("epoch %d/%d", min(epoch+1, j.GetEpochs()), j.GetEpochs()))
	if runner.RefitSteps(j) > 0 {
		parts = weighing(ofEpoch, "refit")
	}
	if total > 0 {
		share = min(step/float64(total), 1)
		parts = append(parts, weighing(ofSpeed, fmt.Sprintf("%3.0f%%", 100*share))...)
	}
	if p.long && int64(step) < total { // like the epoch, the one that is being computed
		parts = append(parts, weighing(ofSpeed, fmt.Sprintf("step %d/%d", int64(step)+1, total))...)
	}
	if p.point != nil {
		parts = append(parts, always("train loss "+display.Number(p.point.GetLoss()))...)
		if result == nil {
			parts = append(parts, weighing(1, display.MetricTexts("", p.point.GetMetrics())...)...)
		}
	}
	parts = append(parts, result...)
	if rate := cmp.Or(p.point.GetRecordsPerSecond(), j.GetRecordsPerSecond()); rate > 0 {
		parts = append(parts, weighing(ofSpeed, display.Throughput(rate)+" records/s")...)
	}
	parts = append(parts, p.timeLeft(j, now, total)...)
	if limit := j.GetFeedLimit(); limit != "" {
		parts = append(parts, weighing(2, limit)...)
	}
	if width == 0 || total == 0 {
		return fit(width, parts)
	}
	line := fit(width-display.MinBarWidth-len(display.Gap), parts)
	room := width - utf8.RuneCountInString(line) - len(display.Gap)
	if room < display.MinBarWidth {
		return line
	}
	return display.Bar(share, min(room, display.MaxBarWidth)) + display.Gap + line
}

// timeLeft returns the estimate of the time until a job has done its total steps, if there is one yet.
func (p *progress) timeLeft(j *pb.Job, now time.Time, total int64) []part {
	step, end, label := p.position(j), float64(total), "ETA "
	if slow := float64(uncachedSteps(p.specs.Spec(j), j)); slow > 0 && step <= slow && slow < end { // the later steps cannot be told from these
		end, label = slow, "epoch ETA "
	}
	done := step - p.first.step
	if done < minDone || end <= step {
		return nil
	}
	left := time.Duration(float64(now.Sub(p.first.at)) / done * (end - step))
	return always(label + left.Round(time.Second).String())
}

// minDone is the part of a step from which on the time left is estimated.
const minDone = 0.05

// NaiveTexts formats the metrics of the naive forecast that were also measured for the model. If
// there is none, it returns the forecast's rmse or accuracy. The seasonal naive forecast follows, if there is one.
func NaiveTexts(naive, measured map[string]float64) []string {
	if _, recommends := naive["ndcg_at_10"]; recommends {
		return display.MetricTexts("most popular items ", naive)
	}
	beside := map[string]float64{}
	for name, v := range naive {
		if _, ok := measured[name]; ok {
			beside[name] = v
		}
	}
	for _, name := range []string{"rmse", "accuracy"} {
		if v, ok := naive[name]; ok && len(beside) == 0 {
			beside[name] = v
		}
	}
	seasonal := map[string]float64{}
	for name := range beside {
		if v, ok := naive[shard.SeasonalPrefix+name]; ok {
			seasonal[name] = v
		}
	}
	return append(display.MetricTexts("naive forecast ", beside), display.MetricTexts("seasonal naive forecast ", seasonal)...)
}

// EpochsDone returns the finished epochs of a job for a list, and how far a running one is in all its steps.
func EpochsDone(j *pb.Job) string {
	text := fmt.Sprintf("%d/%d", runs.Epochs(j.GetHistory()), j.GetEpochs())
	if !running(j) {
		return text
	}
	if total := new(runner.SpecCache).TotalSteps(j); total > 0 {
		text += " (" + display.Percent(min((float64(runner.FinishedSteps(j))+j.GetStepFraction())/float64(total), 1)) + ")"
	}
	return text
}

// ProgressText returns the cursor of a job, and how a running one advances.
func ProgressText(j *pb.Job) string {
	text := fmt.Sprintf("epoch %d of %d, step %d of %d", j.GetCursor().GetEpoch(), j.GetEpochs(), j.GetCursor().GetStep(), j.GetStepsPerEpoch())
	if n := runner.RefitSteps(j); n > 0 && j.GetCursor().GetEpoch() < j.GetEpochs() {
		text = fmt.Sprintf("refit, step %d of %d", max(runner.FinishedSteps(j)-new(runner.SpecCache).TotalSteps(j)+n, 0), n)
	}
	if running(j) && j.GetStepFraction() > 0 {
		text += " and " + display.Percent(j.GetStepFraction()) + " of the next"
	}
	if running(j) && j.GetRecordsPerSecond() > 0 {
		text += ", " + display.Throughput(j.GetRecordsPerSecond()) + " records/s"
	}
	return text
}
