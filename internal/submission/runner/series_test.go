package runner

import (
	"slices"
	"strings"
	"testing"
)

func TestSeriesReportNamesItsBaseline(t *testing.T) {
	errs := slices.Repeat([]seriesError{{Column: "sales", RMSE: 1, NaiveRMSE: 2}}, maxSeriesShown+1)
	for season, wants := range map[int][]string{
		1: {"compared with the last-value baseline\n", "RMSE    BASELINE  RATIO", "11 of 11 beat the last-value baseline"},
		7: {"compared with the last-season baseline (a season has 7 rows)\n", "11 of 11 beat the last-season baseline"},
	} {
		var out strings.Builder
		err := (&SeriesReport{Season: season, Errors: errs}).Print(&out)
		for _, want := range wants {
			if err != nil || !strings.Contains(out.String(), want) {
				t.Errorf("season %d: error %v, output:\n%s\nwant %q", season, err, &out, want)
			}
		}
	}
}
