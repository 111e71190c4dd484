package jobview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// part is one field of a status line. If the line is too long for the terminal, the parts with the highest weight are
// dropped first. Parts with weight 0 are never dropped.
type part struct {
	text   string
	weight int
}

// always returns parts that are never dropped from a line, however narrow the terminal is.
func always(texts ...string) []part { return withWeight(0, texts...) }

// withWeight returns a part with the given weight for each text. If the line is too long, later parts are dropped
// before earlier ones of the same weight.
func withWeight(weight int, texts ...string) []part {
	parts := make([]part, len(texts))
	for i, t := range texts {
		parts[i] = part{t, weight}
	}
	return parts
}

// fit joins parts into a line, and drops parts until the line has at most width columns. A width of 0 means no limit.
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

// EpochLine formats the losses and metrics of an epoch, or of the evaluation before training. Less important fields are
// dropped to fit the given width. A width of 0 means no limit.
func EpochLine(e *pb.EpochResult, epochs int32, width int) string {
	digits := len(fmt.Sprint(epochs))
	parts := always(fmt.Sprintf("epoch %*d/%d", digits, e.GetEpoch()+1, epochs), "train: loss "+display.Number(e.GetTrainLoss()))
	if e.GetEpoch() < 0 {
		parts = always("start")
	}
	parts = append(parts, withWeight(1, display.MetricTexts("", e.GetTrainMetrics())...)...)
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
	if s := e.GetSeconds(); s > 0 { // The duration is unknown if the set of workers changed during the epoch.
		parts = append(parts, part{fmt.Sprintf("%.1f s", s), 2})
	}
	return fit(width, parts)
}

// newestResult returns the parts of the progress line that show the latest epoch's validation or test results. It
// returns nil if that epoch has neither.
func newestResult(history []*pb.EpochResult) []part {
	if len(history) == 0 {
		return nil
	}
	switch e := history[len(history)-1]; {
	case e.ValidationLoss != nil:
		return append(always("validation "+display.Number(e.GetValidationLoss())), withWeight(4, display.MetricTexts("", e.GetValidationMetrics())...)...)
	case e.TestLoss != nil:
		return append(always("test "+display.Number(e.GetTestLoss())), withWeight(4, display.MetricTexts("", e.GetTestMetrics())...)...)
	}
	return nil
}

// status returns the progress line of a running job, with the percentage done, the loss, metrics, throughput and
// remaining time. On a terminal, a progress bar fills the space that is left. A width of 0 means that the output is not
// a terminal.
func (p *progress) status(j *pb.Job, now time.Time, width int) string {
	total, step, share := p.specs.TotalSteps(j), p.position(j), 0.0

	var result []part
	// These weights rank the epoch field and the speed field of the progress line. If the terminal is too narrow, the
	// fields with the highest weight are dropped first.
	ofEpoch, ofSpeed := 2, 0
	// In a job with many epochs, the epochs do not get lines of their own. The progress line must then show the epoch
	// and its result.
	if p.condenses(j) {
		result, ofEpoch = newestResult(j.GetHistory()), 1
	}
	if result != nil {
		ofSpeed = 3
	}

	epoch := cmp.Or(p.point.GetCursor(), j.GetCursor()).GetEpoch()
	parts := withWeight(ofEpoch, fmt.Sprintf("epoch %d/%d", min(epoch+1, j.GetEpochs()), j.GetEpochs()))
	if runner.RefitSteps(j) > 0 {
		parts = withWeight(ofEpoch, "refit")
	}
	if total > 0 {
		share = min(step/float64(total), 1)
		parts = append(parts, withWeight(ofSpeed, fmt.Sprintf("%3.0f%%", 100*share))...)
	}
	// Show the number of the step that is being computed, which is one more than the number of finished steps. The
	// epoch is numbered the same way.
	if p.slowSteps && int64(step) < total {
		parts = append(parts, withWeight(ofSpeed, fmt.Sprintf("step %d/%d", int64(step)+1, total))...)
	}
	if p.point != nil {
		parts = append(parts, always("train loss "+display.Number(p.point.GetLoss()))...)
		if result == nil {
			parts = append(parts, withWeight(1, display.MetricTexts("", p.point.GetMetrics())...)...)
		}
	}
	parts = append(parts, result...)
	if rate := cmp.Or(p.point.GetRecordsPerSecond(), j.GetRecordsPerSecond()); rate > 0 {
		parts = append(parts, withWeight(ofSpeed, display.Throughput(rate)+" records/s")...)
	}
	parts = append(parts, p.timeLeft(j, now, total)...)
	if limit := j.GetFeedLimit(); limit != "" {
		parts = append(parts, withWeight(2, limit)...)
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

// timeLeft returns the part of the progress line that estimates the job's remaining time. It returns nil if too little
// progress has been observed.
func (p *progress) timeLeft(j *pb.Job, now time.Time, total int64) []part {
	step, end, label := p.position(j), float64(total), "ETA "
	// The first epoch caches the outputs of the frozen layers, and is therefore much slower than later epochs. Its
	// speed does not predict theirs, so estimate only the time until this epoch ends.
	if slow := float64(uncachedSteps(p.specs.Spec(j), j)); slow > 0 && step <= slow && slow < end {
		end, label = slow, "epoch ETA "
	}
	left, ok := p.eta.Left(now, step, end)
	if !ok {
		return nil
	}
	return always(label + left.Round(time.Second).String())
}

// NaiveTexts formats the metrics of a job's naive baseline, a trivial predictor to compare the model with. The first
// argument holds the baseline's metrics, and the second holds the model's.
//
// For a forecast, it shows the baseline's value for each metric that the model also has. If there is no such metric, it
// shows the baseline's rmse or accuracy. That baseline repeats the last value. If the series have a season, the same
// metrics follow for a second baseline, which repeats the last season.
//
// For a recommender, the baseline recommends the most popular items, and all its metrics are shown.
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
	return append(display.MetricTexts("last-value baseline ", beside), display.MetricTexts("last-season baseline ", seasonal)...)
}

// EpochsDone formats a job's finished and total epochs for the list of jobs. For a running job it adds the percentage
// of all steps that are done.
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

// ProgressText describes the epoch and step that a job has reached. For a running job it adds the progress within the
// current step and the throughput.
func ProgressText(j *pb.Job) string {
	if j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED {
		// The cursor is at the planned end even if the job has stopped early.
		return fmt.Sprintf("%d of %s", runs.Epochs(j.GetHistory()), display.Plural(int(j.GetEpochs()), "epoch"))
	}
	text := fmt.Sprintf("epoch %d of %d, step %d of %d", min(j.GetCursor().GetEpoch()+1, j.GetEpochs()), j.GetEpochs(), j.GetCursor().GetStep(), j.GetStepsPerEpoch())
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
