package dataset

import (
	"testing"
)

// Whatever bytes the files hold: an error or records, never a panic. Records that
// Build accepts, Open reads.
func fuzzRead(t *testing.T, section map[string]any, files map[string][]byte) {
	spec := decodeSpec(t, section)
	root := writeFiles(t, files)
	train, test, err := Build(t.Context(), spec, root)
	if err != nil {
		return
	}
	all(t, open(t, spec, root, train, ""))
	if test != nil {
		all(t, open(t, spec, root, test, ""))
	}
}

func FuzzIDX(f *testing.F) {
	good, tags := idxFile(ramp(24), 4, 2, 3), idxFile(labels(4, 3), 4)
	f.Add(good, tags)
	f.Add(packed(good), packed(tags))
	f.Add(packed(good)[:20], tags)
	f.Add(idxFile(nil, 1<<31-1, 1<<20, 127), tags)
	f.Fuzz(func(t *testing.T, images, labels []byte) {
		files := map[string][]byte{"images": images, "labels": labels}
		fuzzRead(t, with(idxSection, map[string]any{"normalise": true, "test": map[string]any{"fraction": 0.5}}), files)
	})
}

func FuzzCSV(f *testing.F) {
	f.Add([]byte(houses), []byte(houses), true)
	f.Add([]byte("area,where,price\n1,a,2\n"), []byte("where,area,price\r\na,\"1\",3"), true)
	f.Add([]byte("area;where\tprice\n"), []byte{0x1f, 0x8b, 0}, false)
	f.Fuzz(func(t *testing.T, train, test []byte, quotes bool) {
		files := map[string][]byte{"houses.csv": train, "test.csv": test}
		fuzzRead(t, with(csvSection, map[string]any{"test": "test.csv", "unknown": "zero", "quotes": quotes}), files)
	})
}

func FuzzText(f *testing.F) {
	f.Add([]byte("To be, or not to be"), uint8(3), uint8(1), true)
	f.Add(packed([]byte("é\xff")), uint8(1), uint8(5), false)
	f.Fuzz(func(t *testing.T, text []byte, length, stride uint8, words bool) {
		section := map[string]any{"format": "text", "train": "t", "length": int(length) + 1, "stride": int(stride), "test": map[string]any{"fraction": 0.3}}
		if words {
			section["tokens"] = "word"
		}
		fuzzRead(t, section, map[string][]byte{"t": text})
	})
}

func FuzzLanguage(f *testing.F) {
	f.Add(twoTurns, uint8(4), true)
	f.Add(`{"prompt": "ééé and a prompt that is too long", "completion": "$"}`+"\n"+`{"text": "a"}`, uint8(20), true)
	f.Add("^ a\xff", uint8(0), false)
	f.Fuzz(func(t *testing.T, content string, length uint8, lines bool) {
		d := newLanguageData(t, map[bool]string{true: "a.jsonl", false: "a.txt"}[lines], content, int(length)+4, "")
		if _, err := BuildAll(t.Context(), d.spec, d.root); err == nil {
			d.records(t)
		}
	})
}

func FuzzSeries(f *testing.F) {
	f.Add([]byte("a,b\n1,x\n2,y\n3,x\n"), uint8(1), uint8(1), false, "")
	f.Add([]byte("a,b,t\n1,x,2024-01-02\n2,y,1/2/2024\n3,x,4 Jan 2024\n"), uint8(0), uint8(1), false, "last")
	f.Add([]byte("a,b,t\n1,x,2024-01-02\n2,x,2024-01-02\n,y,2024-01-03\n3,x,2024-01-09\n,x,2024-01-11\n"), uint8(0), uint8(0), false, "day")
	f.Add([]byte("a,b,t\n1,x,2024-01-02 09:00\n2,x,2024-02-02 10:00\n3,x,2024-05-09 08:00\n4,x,2024-06-01 08:00\n"), uint8(0), uint8(0), false, "month")
	f.Add([]byte("a,b,t\n,y,-99999999999\n1,x,1\n2,x,1\n3,x,4\n4,x,7\n"), uint8(0), uint8(0), false, "step")
	f.Fuzz(func(t *testing.T, data []byte, window, horizon uint8, ids bool, missing string) {
		section := map[string]any{"format": "series", "train": "t", "target": "a", "window": int(window) + 1, "horizon": int(horizon) + 1,
			"columns": map[string]any{"b": "category"}, "missing": "zero", "unknown": "zero", "test": map[string]any{"fraction": 0.3}}
		if missing == "last" || missing == "drop" {
			section["time"], section["by"], section["missing"] = "t", "b", missing
		}
		if missing == "day" || missing == "month" || missing == "step" {
			section["time"], section["by"], section["period"] = "t", "b", missing
		}
		if ids {
			section = map[string]any{"format": "csv", "train": "t", "target": "a", "columns": map[string]any{"b": "id"}, "unknown": "zero",
				"missing": "mean", "test": map[string]any{"fraction": 0.3}}
		}
		fuzzRead(t, section, map[string][]byte{"t": data})
	})
}

func FuzzDecode(f *testing.F) {
	f.Add("format", "idx", 3.5, int64(-1))
	f.Fuzz(func(t *testing.T, key, word string, x float64, n int64) {
		for _, format := range formats() {
			section := map[string]any{"format": format.Name, key: word}
			for i, field := range format.Fields {
				section[field.Name] = []any{x, n, word, []any{word, x}, map[string]any{key: n, "path": word}, nil}[(i+int(n&7))%6]
			}
			_, _ = Decode(section) // must not panic
		}
	})
}
