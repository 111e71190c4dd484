package sim

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// queueKept submits the photos, and fails the test unless the workers keep all of their shards.
func (s *scenario) queueKept(settings ...string) (id string) {
	s.t.Helper()
	id, _ = s.submitPhotos(s.uploadPhotos("photos"), settings...)
	if n := s.shardsIn("w", "cache"); n != photos {
		s.t.Errorf("the workers keep %d shards", n)
	}
	return id
}

func TestKeptPhotosSurviveLosses(t *testing.T) {
	tier.From(t, tier.CI)
	want := photosModel(t, "photos")
	four := site{coordinators: 1, workers: 4}

	t.Run("the coordinator is restored from a backup", func(t *testing.T) {
		withPhotos(t, four, func(s *scenario) {
			id := s.queueKept("workers.max=3")
			s.await("the first transfers", func() bool { return s.shardsIn("w", "shards/files") > 0 })
			backup, _, err := s.client.Backup(s.t.Context())
			s.check(err)

			s.killAll("w")
			s.loseDisk(fault{who: "c1"})
			s.restart(fault{who: "c1"})
			_, err = s.client.Restore(s.t.Context(), backup)
			s.check(err)
			s.restartAll()
			s.trainsTo(id, want)
		})
	})

	t.Run("a cancelled job is resumed later on other workers", func(t *testing.T) {
		withPhotos(t, four, func(s *scenario) {
			id := s.queueKept()
			_, err := s.client.Cancel(s.t.Context(), id)
			s.check(err)
			s.loseWorkers()
			time.Sleep(time.Hour + time.Minute) // The coordinator trims its store once an hour.
			s.kill(fault{who: "c1"})
			s.restart(fault{who: "c1"})

			s.addWorkers(2)
			_, err = s.client.Resume(s.t.Context(), id)
			s.check(err)
			s.trainsTo(id, want)

			time.Sleep(3 * time.Second)
			s.check(s.client.Delete(s.t.Context(), id))
			s.await("the deletion of the remade shards", func() bool { return s.shardsIn("c", "sent/files") == 0 })
		})
	})

	t.Run("a worker's shards are damaged", func(t *testing.T) {
		withPhotos(t, four, func(s *scenario) {
			id := s.queueKept("workers.min=5", "lanes=8") // This job only has the shards decoded, and never starts.
			_, err := s.client.Cancel(s.t.Context(), id)
			s.check(err)
			for _, name := range s.files("w1", "cache") {
				if strings.HasSuffix(name, ".shard") {
					s.check(os.WriteFile(filepath.Join(s.machines["w1"].disk, "data", "cache", name), make([]byte, decodedBytes/photos+2), 0o600))
				}
			}

			id, _ = s.submitPhotos(s.uploadPhotos("photos"))
			s.trainsTo(id, want)
			if n := s.shardsIn("c", "sent/files"); n == 0 || n > photos/2 {
				s.t.Errorf("%d shards were made again for the damage on one worker", n)
			}
		})
	})

	t.Run("one worker cannot write its shards, and another has a full disk", func(t *testing.T) {
		withPhotos(t, four, func(s *scenario) {
			cache := filepath.Join(s.machines["w1"].disk, "data", "cache")
			s.check(os.RemoveAll(cache))
			s.check(os.WriteFile(cache, nil, 0o600))
			s.fill(true, "w2")
			s.trainsTo(s.queueKept(), want)
		})
	})

	t.Run("the coordinator has space for only some of the lost shards", func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		withLoggedPhotos(t, zap.New(core), site{coordinators: 1, workers: 4, store: decodedBytes / 2}, func(s *scenario) {
			id := s.queueKept()
			s.loseWorkers()
			s.addWorkers(2)
			s.trainsTo(id, want)
		})

		var decoded int64
		repairs := logs.FilterMessage("decoding lost shards again").All()
		for _, repair := range repairs {
			decoded += repair.ContextMap()["shards"].(int64)
		}
		t.Logf("%d repairs decoded %d shards", len(repairs), decoded)
		if decoded == 0 || decoded > photos*5/4 {
			t.Errorf("the coordinator decoded %d shards to replace %d", decoded, photos)
		}
		if len(repairs) > photos/4 {
			t.Errorf("the coordinator went through the data files %d times", len(repairs))
		}
	})
}
