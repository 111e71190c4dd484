package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestAdviceOnLeavingAColumnOutOfAWrittenJobWorks(t *testing.T) {
	t.Chdir(t.TempDir())
	table := "label,n,review\n"
	for i := range 100 {
		table += fmt.Sprintf("%d,%d.5,the meal number %d was as good as the one before\n", i%2, i*37%101, i%7)
	}
	write(t, "t.csv", table)
	const command, advice = "init t.csv --target label --set data.columns.review=text --out job.yaml ", "--force --set data.columns.review=ignore"

	typedLine(t, command)
	job := readText(t, "job.yaml")
	if !strings.Contains(job, strings.Replace(advice, "review", "NAME", 1)) {
		t.Errorf("no comment says how to leave a column out:\n%s", job)
	}

	write(t, "job.yaml", strings.Replace(job, "review: text", "review: ignore", 1))
	if _, err := typed(t, "validate", "job.yaml"); !strings.Contains(fmt.Sprint(err), "with its layers and groups") || !strings.Contains(fmt.Sprint(err), advice) {
		t.Errorf("got %v, want the advice %s", err, advice)
	}

	typedLine(t, command+advice)
	typedLine(t, "validate job.yaml")
	if job := readText(t, "job.yaml"); !strings.Contains(job, "review: ignore") || strings.Contains(job, "embedding") {
		t.Errorf("the job still reads the column:\n%s", job)
	}
}
