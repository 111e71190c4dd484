package interactions

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func randomLog(random *rand.Rand, users, items int) *log {
	l := &log{}
	for _, user := range random.Perm(users) {
		var h history
		for _, item := range random.Perm(items)[:1+random.IntN(9)] {
			h = append(h, event(random.IntN(2)).as(int32(item)))
		}
		l.users, l.histories = append(l.users, fmt.Sprint("u", user)), append(l.histories, h)
	}
	return l
}

func TestIndexFindsEveryHistory(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for users := range 40 {
		l := randomLog(random, users, 300)
		x := l.index()
		for i, user := range l.users {
			if h, err := x.find(user, 300); err != nil || !slices.Equal(h, l.histories[i]) {
				t.Fatalf("%s has %v, %v; want %v", user, h, err, l.histories[i])
			}
		}
		for _, user := range []string{"", "u", "u10x", "v"} {
			if h, err := x.find(user, 300); h != nil || err != nil {
				t.Fatalf("the new user %q has %v, %v", user, h, err)
			}
		}
	}
}

// A damaged index gives an error or items that exist.
func FuzzIndex(f *testing.F) {
	good := randomLog(rand.New(rand.NewPCG(1, 2)), 3, 20).index()
	for i := range good {
		damaged := slices.Clone(good)
		damaged[i] ^= 0xc1
		f.Add([]byte(damaged), "u1")
		f.Add([]byte(good[:i]), "u2")
	}
	f.Fuzz(func(t *testing.T, x []byte, user string) {
		h, _ := index(x).find(user, 20)
		if slices.ContainsFunc(h, func(e event) bool { return e.item() < 0 || e.item() >= 20 }) {
			t.Errorf("history %v", h)
		}
	})
}

func TestHoldOutTakesItsFractionOfShortHistories(t *testing.T) {
	for n, want := range map[int]int{1: 0, 2: 40, 3: 60, 5: 100, 12: 240, 200: 1000} {
		held := 0
		for user := range 100 {
			held += n - len(holdOut(make(history, n), user, 0.2))
		}
		if held != want {
			t.Errorf("of 100 users with %d items, %d are held out, want %d", n, held, want)
		}
	}
}
