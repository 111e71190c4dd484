package web

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
)

func TestImportanceOfSettings(t *testing.T) {
	h := Handler(Config{Runs: runs.Store{Dir: t.TempDir()}})
	var places [][]float64
	var results []float64
	for i := range 24 { // only the first field matters
		a, b := float64(i%6)/5, float64(i%4)/4+0.125
		places, results = append(places, []float64{b, a}), append(results, a*a)
	}
	text, err := json.Marshal(map[string]any{"fields": []map[string]any{{"name": "kind", "values": 4}, {"name": "lr"}}, "places": places, "results": results})
	if err != nil {
		t.Fatal(err)
	}
	var found []search.Importance
	get(t, h, "/api/importance?of="+url.QueryEscape(string(text)), &found)
	if len(found) != 2 || found[0].Field != "lr" || found[0].Share < 0.9 || found[1].Share > 0.05 {
		t.Errorf("%+v", found)
	}
	for of, want := range map[string]string{
		`{}`: "[]",
		`{`:  "of: ",
		`{"fields":[{"name":"a"}],"places":[[1]],"results":[]}`:                   "1 places for 0 results",
		`{"fields":[{"name":"a"}],"places":[[]],"results":[1]}`:                   "a place for each field",
		`{"fields":[{"name":"a","values":1000000}],"places":[[0]],"results":[1]}`: "cannot compare 1000000 values",
	} {
		r := get(t, h, "/api/importance?of="+url.QueryEscape(of), nil)
		text, err := io.ReadAll(r.Body)
		if err != nil || !strings.Contains(string(text), want) || (r.StatusCode == http.StatusOK) != (want == "[]") {
			t.Errorf("%s: %d %s, %v; want %s", of, r.StatusCode, text, err, want)
		}
	}
}
