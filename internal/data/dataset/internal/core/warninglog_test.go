package core

import "testing"

func TestOmittedWarningsNameAFileOnlyIfItIsTheOnlyOne(t *testing.T) {
	for want, files := range map[string][]string{
		"data: t.csv: 1 more warning not shown": {"t.csv", "t.csv", "t.csv", "t.csv"},
		"data: 1 more warning not shown":        {"1.txt", "2.txt", "3.txt", "4.txt"},
	} {
		var log WarningLog
		for i, file := range files {
			log.Add(Warning{Field: "data.columns.text", File: file, Line: i + 1, Message: "the text is truncated"})
		}
		all := log.Warnings()
		if got := all[len(all)-1].String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
