package outfile

import "testing"

func TestIsFormula(t *testing.T) {
	for want, cells := range map[bool][]string{
		true:  {"=1+1", " =A1", "\t@SUM(A1)", "+49 30 A1", "-49 30", "+1 +2", "-1+1", "-A1", "-e5", "-1e5+A1", "-1+A1*2", "＝1", "-ve"},
		false: {"", "-", "a=b", "-3", "+1.5e-07", "-1.234,5", "-5 %", "-Inf", "+49 170 1234", "'=1"},
	} {
		for _, cell := range cells {
			if IsFormula(cell) != want {
				t.Errorf("isFormula(%q) = %v", cell, !want)
			}
		}
	}
}
