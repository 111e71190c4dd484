package benchcmd

import "testing"

func TestByteSize(t *testing.T) {
	for text, want := range map[string]int64{"64MiB": 64 << 20, "1KB": 1000, "12": 12, "3 GiB": 3 << 30, "7B": 7} {
		var b byteSize
		if err := b.Set(text); err != nil || int64(b) != want {
			t.Errorf("size %q = %d, %v; want %d", text, b, err, want)
		}
	}
	for _, text := range []string{"", "MiB", "-1", "64XB", "99999999999GiB"} {
		var b byteSize
		if err := b.Set(text); err == nil {
			t.Errorf("size %q was accepted as %d", text, b)
		}
	}
}
