package cli

import (
	"strings"
	"testing"
)

func TestChatsWarnOnceForAllSplits(t *testing.T) {
	tinyLanguageModel(t, "qwen2")
	short, long := conversation("a", "b"), conversation("a", strings.Repeat("b", 200))
	unanswered := `{"messages": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "b", "weight": 0}]}` + "\n"
	write(t, "train.jsonl", strings.Repeat(short, 20)+strings.Repeat(long, 3)+unanswered)
	write(t, "test.jsonl", strings.Repeat(short, 20)+strings.Repeat(long, 2)+strings.Repeat(unanswered, 4))
	write(t, "job.yaml", "name: tuned\ndata: {train: train.jsonl, test: test.jsonl, length: 60}\nmodel: base\n")

	out, err := typed(t, "data", "job.yaml")
	if err != nil || strings.Count(out, "warning: data.length") != 1 || !strings.Contains(out, "5 conversations skipped") {
		t.Errorf("want one warning of the length, which counts both files: %v\n%s", err, out)
	}
	if strings.Count(out, "no answer to learn") != 1 || !strings.Contains(out, "(also in test.jsonl: 4)") {
		t.Errorf("want one warning of missing answers, which names both files:\n%s", out)
	}
}
