package parquetfile

import (
	"encoding/base64"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// arrowSchema is how pyarrow 27 serializes: wait: duration[s], trip: struct<stops: int64, wait: duration[ms]>.
const arrowSchema = "/////xABAAAQAAAAAAAKAAwABgAFAAgACgAAAAABBAAMAAAACAAIAAAABAAIAAAABAAAAAIAAACsAAAABAAAAGz///8AAAENGAAAACAAAAAEAAAAAgAAAEQA" +
	"AAAUAAAABAAAAHRyaXAAAAAA2P///5z///8AAAESEAAAABwAAAAEAAAAAAAAAAQAAAB3YWl0AAAAAAQABAAEAAAAyP///wAAAQIQAAAAIAAAAAQAAAAAAAAA" +
	"BQAAAHN0b3BzAAAACAAMAAgABwAIAAAAAAAAAUAAAAAQABQACAAGAAcADAAAABAAEAAAAAAAARIQAAAAHAAAAAQAAAAAAAAABAAAAHdhaXQAAAYACAAGAAYA" +
	"AAAAAAAAAAAAAA=="

func TestDurationUnits(t *testing.T) {
	got, err := durationUnits(arrowSchema)
	if diff := cmp.Diff(map[string][]time.Duration{"wait": {time.Second}, "trip": {0, time.Millisecond}}, got); diff != "" || err != nil {
		t.Errorf("%v\n%s", err, diff)
	}
	whole, _ := base64.StdEncoding.DecodeString(arrowSchema)
	if _, err := durationUnits(base64.StdEncoding.EncodeToString(whole[:len(whole)/2])); err == nil {
		t.Error("half a schema is read")
	}
}

func FuzzDurationUnits(f *testing.F) {
	whole, _ := base64.StdEncoding.DecodeString(arrowSchema)
	f.Add(whole)
	f.Fuzz(func(t *testing.T, schema []byte) {
		units, _ := durationUnits(base64.StdEncoding.EncodeToString(schema))
		if len(units) > len(schema) {
			t.Errorf("%d columns in %d bytes", len(units), len(schema))
		}
	})
}
