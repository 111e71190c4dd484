package jobview

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// remainingLines follows a job whose second epoch is the best, and returns the lines that are left on the screen.
func remainingLines(width int, epochs int32, end pb.JobState) (lines []string) {
	var out strings.Builder
	now := time.Unix(1000, 0)
	p := &progress{out: &out, width: func() int { return width }, now: func() time.Time { return now }}
	j := runningJob()
	j.Epochs = epochs
	p.Update(j, nil)
	for e := range epochs {
		now = now.Add(time.Second)
		j.History = append(j.History, &pb.EpochResult{Epoch: e, TrainLoss: 1, ValidationLoss: new(0.5), Kept: e < 2})
		p.Update(j, []*pb.StepPoint{pointAt(20*int64(e+1), 1)})
	}
	j.State = end
	p.Update(j, nil)
	p.Close()

	for line := range strings.Lines(strings.ReplaceAll(out.String(), "\x1b[K", "")) {
		lines = append(lines, strings.TrimSuffix(line[strings.LastIndex(line, "\r")+1:], "\n"))
	}
	return lines
}

func TestManyEpochsLeaveOneLineInATerminal(t *testing.T) {
	const began = "digits-1  running  on 2 workers: w1, w2"
	for end, want := range map[pb.JobState][]string{
		pb.JobState_JOB_STATE_SUCCEEDED: {began, "epoch  2/60  train: loss 1.0000  best", "digits-1  succeeded"},
		pb.JobState_JOB_STATE_FAILED:    {began, "epoch 60/60  train: loss 1.0000  validation: loss 0.5000", "digits-1  failed"},
	} {
		if diff := cmp.Diff(want, remainingLines(80, 60, end)); diff != "" {
			t.Errorf("%v (-want +got)\n%s", end, diff)
		}
	}
}

func TestPipesAndShortJobsListEveryEpoch(t *testing.T) {
	for width, epochs := range map[int]int32{0: 60, 80: maxListedEpochs} {
		lines := remainingLines(width, epochs, pb.JobState_JOB_STATE_SUCCEEDED)
		listed := slices.DeleteFunc(lines, func(line string) bool { return !strings.Contains(line, "validation: loss") })
		if len(listed) != int(epochs) {
			t.Errorf("width %d: %d lines for %d epochs: %q", width, len(listed), epochs, listed)
		}
	}
}

func TestResultIsShortOnlyInATerminal(t *testing.T) {
	j := &pb.Job{History: []*pb.EpochResult{{TestLoss: new(0.5), TestMetrics: map[string]float64{"perplexity": 2}}}}
	long := strings.Repeat("one \"line\"\n", 20)
	change := heldout.Change{Prompt: long + "Why?", Expected: "So.\n\nYes.", Start: long + "old", Model: long + "new"}
	learned := &heldout.Result{Answers: &heldout.Answers{Answers: 4, Scores: []heldout.Score{{Name: "chrf"}}, Changed: slices.Repeat([]heldout.Change{change}, 4)}}

	lines := conclusion(j, learned, nil, nil, 80)
	text := strings.Join(lines, "\n")
	if len(lines) > 9 || display.Widest(lines) > 80 || strings.Contains(text, `\`) {
		t.Errorf("the result is long, wide or escaped:\n%s", text)
	}
	for _, want := range []string{"test loss 0.5000  perplexity 2.0000\n", "Why?\n", "  expected  So. Yes.\n", " old\n", " new\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}

	text = strings.Join(conclusion(j, learned, nil, nil, 0), "\n")
	if strings.Count(text, `"So.\n\nYes."`) != 4 || !strings.Contains(text, "\ntest perplexity 2.0000\n") {
		t.Errorf("the result for a pipe is not complete:\n%s", text)
	}
}

func TestChangedAnswerFitsAnyTerminal(t *testing.T) {
	for width := 14; width < 100; width++ {
		for n := range 120 {
			same := strings.Repeat("é", n) + strings.Repeat("银", n%50)
			lines := changeLines(heldout.Change{Prompt: same, Expected: same, Start: same, Model: same + "\x1b"}, width)[1:]
			if display.Widest(lines) > width || strings.Contains(strings.Join(lines, ""), "\x1b") {
				t.Fatalf("width %d: %q", width, lines)
			}
		}
	}
}

func TestChangedAnswerShowsNoRoles(t *testing.T) {
	for prompt, want := range map[string]string{
		"user\nWho?\nassistant":                      "Who?",
		"user\n\nWho?assistant":                      "Who?",
		"user\nWho?\nmodel":                          "Who?",
		"user\nWho?\nassistant\n<think>\n\n</think>": "Who?",
		"user names of my assistant":                 "user names of my assistant",
	} {
		if got := changeLines(heldout.Change{Prompt: prompt}, 80)[1]; got != "  prompt    "+want {
			t.Errorf("%q: got %q, want %q", prompt, got, want)
		}
	}
}

func TestSentencesBreakBetweenWordsOnlyInATerminal(t *testing.T) {
	warning := strings.Repeat("some words ", 20) + "more"
	learned := &heldout.Result{Threshold: &heldout.Threshold{Probability: 0.25, Class: "yes"}}
	printed := func(width int) []string {
		var out strings.Builder
		p := &progress{out: &out, width: func() int { return width }, now: time.Now}
		p.setbacks(&pb.Job{Warnings: []string{warning}})
		return append(strings.Split(out.String(), "\n"), conclusion(&pb.Job{}, learned, nil, nil, width)...)
	}

	words := func(lines []string) []string { return strings.Fields(strings.Join(lines, " ")) }
	terminal, pipe := printed(60), printed(0)
	if display.Widest(terminal) > 60 || !slices.Equal(words(terminal), words(pipe)) || pipe[0] != "warning: "+warning {
		t.Errorf("a terminal got %q, and a pipe %q", terminal, pipe)
	}
}
