package cli

import (
	"strings"
	"testing"
)

// The one-line command, the file of init and the short job file all read a table of prompts and answers.
func TestOneLineChatJob(t *testing.T) {
	tinyLanguageModel(t, "qwen2")
	write(t, "qa.csv", "question,reply\n"+strings.Repeat("a,yes\nb,no\n", 10))
	write(t, "usual.csv", "prompt,completion\na,yes\nb,no\n")
	write(t, "short.yaml", "name: short\ndata: usual.csv\nmodel: base\n")
	write(t, "explicit.yaml", "name: explicit\ndata: {format: language, train: usual.csv}\nmodel: base\n")
	flags := []string{"qa.csv", "--model", "base", "--prompt-column", "question", "--answer-column", "reply"}
	if out, err := typed(t, append([]string{"init", "--out", "job.yaml"}, flags...)...); err != nil {
		t.Fatal(out, err)
	}
	resolved := func(args ...string) string {
		out, err := typed(t, append([]string{"validate", "--resolved"}, args...)...)
		if err != nil {
			t.Fatal(args, err)
		}
		return out
	}
	line := resolved(flags...)
	if file := resolved("job.yaml"); file != line || !strings.Contains(line, "test: {fraction: 0.1}") || !strings.Contains(line, "mode: lora") || !strings.Contains(line, "score_answers: 100") {
		t.Errorf("the command resolves to\n%s\nand the file of init to\n%s", line, file)
	}
	for file, want := range map[string]string{"job.yaml": "18 records", "short.yaml": "2 records", "explicit.yaml": "2 records"} {
		if out, err := typed(t, "data", file); err != nil || !strings.Contains(out, want) || !strings.Contains(out, "⟦yes$⟧") && !strings.Contains(out, "⟦no$⟧") {
			t.Errorf("%s: %v\n%s", file, err, out)
		}
	}
	if out, err := typed(t, append([]string{"eval", "base", "--records", "qa.csv", "--answers", "2"}, flags[3:]...)...); err != nil || !strings.Contains(out, "2 answers") {
		t.Errorf("eval of the published model: %v\n%s", err, out)
	}
	for _, plain := range []string{"data.train=qa.csv", "data.table=false"} { // as in release 0.4
		if out, err := typed(t, "data", "explicit.yaml", "--set", plain); err != nil || !strings.Contains(out, "one document of plain text") {
			t.Errorf("%s: %v\n%s", plain, err, out)
		}
	}
	for args, want := range map[string]string{
		"qa.csv --model base":                          "--prompt-column",
		"qa.csv --model base --prompt-column question": "use --answer-column",
		"qa.csv --answer-column reply":                 "--model",
		"qa.csv --model base --target reply":           "instead of predicting a target",
		"qa.csv --model base --horizon 2":              "flags for forecasts",
		"base --model base":                            "base/config.json",
		"qa.csv --model smollm":                        "expected hf://",
	} {
		if _, err := typed(t, append([]string{"validate"}, strings.Fields(args)...)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
	t.Setenv("LOCKSTEP_MODEL", "mlp") // as for bench
	resolved("qa.csv", "--target", "reply")
}
