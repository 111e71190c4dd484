package sim

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"image"
	"image/png"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The photos take 19 MB once they are decoded, which is just enough for workers to keep them. Each is a shard of its
// own, and all files together take about 1 MB.
const (
	photos       = 128
	decodedBytes = photos * 3 * 224 * 224
	photosJob    = `
name: photos
seed: 7
data: {format: images, train: photos, size: 224, normalise: true}
preshuffle: true
model: [global_avg_pool, {dense: 2}]
loss: cross_entropy
optimizer: {sgd: {lr: 0.1}}
epochs: 1
global_batch: 16
lanes: 4
workers: {verify: 0}
`
)

// writePhotos writes the same images of noise into the folder photos and the archive photos.tar.
func writePhotos(t *testing.T, dir string) {
	var archive bytes.Buffer
	packer, random := tar.NewWriter(&archive), rand.NewChaCha8([32]byte{})
	for i := range photos {
		photo := image.NewGray(image.Rect(0, 0, 90, 90))
		_, err := random.Read(photo.Pix)
		var file bytes.Buffer
		name := fmt.Sprintf("%d/%03d.png", i/(photos/2), i)
		path := filepath.Join(dir, "photos", name)
		err = errors.Join(err, png.Encode(&file, photo), os.MkdirAll(filepath.Dir(path), 0o755))
		err = errors.Join(err, os.WriteFile(path, file.Bytes(), 0o644), packer.WriteHeader(&tar.Header{Name: name, Size: int64(file.Len()), Mode: 0o644}))
		if _, failed := packer.Write(file.Bytes()); errors.Join(err, failed) != nil {
			t.Fatal(err, failed)
		}
	}
	if err := errors.Join(packer.Close(), os.WriteFile(filepath.Join(dir, "photos.tar"), archive.Bytes(), 0o644)); err != nil {
		t.Fatal(err)
	}
}

// withPhotos plays a scenario on a cluster whose links need about ten seconds for the decoded photos.
func withPhotos(t *testing.T, at site, play func(*scenario)) {
	withLoggedPhotos(t, zap.NewNop(), at, play)
}

func withLoggedPhotos(t *testing.T, log *zap.Logger, at site, play func(*scenario)) {
	dir := folder(t)
	writePhotos(t, dir)
	at.rate = decodedBytes / 10
	synctest.Test(t, func(t *testing.T) {
		s := &scenario{cluster: newCluster(t, log, dir, at)}
		time.Sleep(10 * time.Second) // Let the workers connect, because only those that are there can decode.
		play(s)
		s.check(s.client.Close())
		s.restartAll()
		s.stop()
	})
}

// uploadPhotos uploads the folder or the archive, and returns the data root.
func (s *scenario) uploadPhotos(name string) string {
	files, _ := filepath.Glob(filepath.Join(s.dir, name, "*", "*")) // Glob fails only for a malformed pattern.
	if len(files) == 0 {
		files = []string{filepath.Join(s.dir, name)}
	}
	root, err := s.client.SendData(s.t.Context(), s.dir, files, nil)
	s.check(err)
	return root
}

func (s *scenario) submitPhotos(root string, settings ...string) (id, notes string) {
	r, err := s.client.Submit(s.t.Context(), &pb.SubmitRequest{JobYaml: []byte(photosJob), FileName: "job.yaml", DataRoot: root, Overrides: settings})
	s.check(err)
	return r.GetJobId(), strings.Join(r.GetNotes(), "\n")
}

// shardsIn counts the shards in a folder of the data directories of all machines whose ids have the prefix.
func (s *scenario) shardsIn(prefix, folder string) (n int) {
	for id, m := range s.machines {
		for _, name := range s.files(id, folder) {
			info, err := os.Stat(filepath.Join(m.disk, "data", folder, name))
			if strings.HasPrefix(id, prefix) && err == nil && info.Size() == decodedBytes/photos+2 {
				n++
			}
		}
	}
	return n
}

func (s *scenario) await(what string, holds func() bool) {
	s.t.Helper()
	for began := time.Now(); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			s.t.Errorf("waited in vain for %s", what)
			return
		}
	}
}

func (s *scenario) leaderID() string {
	nodes, err := s.client.Nodes(s.t.Context())
	s.check(err)
	for _, c := range nodes.GetCoordinators() {
		if c.GetLeader() {
			return c.GetId()
		}
	}
	return "c1"
}

// trainsTo fails the test unless the job succeeds with the given model, and without a worker reading the data files.
func (s *scenario) trainsTo(id, want string) {
	s.t.Helper()
	if got := s.succeeds(id).GetWeightsSha256(); got != want {
		s.t.Errorf("the model is %q, want %s", got, want)
	}
	for id, m := range s.machines {
		if files := s.files(id, "sent/files"); m.worker && len(files) > 0 {
			s.t.Errorf("%s has fetched %d files of the upload", id, len(files))
		}
	}
}

// photosModel returns the hash of the model whose photos the leader has decoded itself, because it had no workers yet.
func photosModel(t *testing.T, data string) (hash string) {
	withPhotos(t, site{coordinators: 1}, func(s *scenario) {
		id, _ := s.submitPhotos(s.uploadPhotos(data), "data.train="+data)
		if n := s.shardsIn("c", "prepared"); n != photos {
			t.Errorf("the leader has %d shards", n)
		}
		s.addWorkers(1)
		hash = s.succeeds(id).GetWeightsSha256()
	})
	return hash
}

func TestDecodedPhotosAvoidTheCoordinator(t *testing.T) {
	want := photosModel(t, "photos")
	withPhotos(t, site{coordinators: 1, workers: 4}, func(s *scenario) {
		root := s.uploadPhotos("photos")
		began := time.Now()
		id, _ := s.submitPhotos(root, "workers.max=3") // One of the workers that keep shards does not train.
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("the job was queued after %s, but its files take under a second to send", took)
		}
		s.trainsTo(id, want)

		if kept, copied := s.shardsIn("w", "cache"), s.shardsIn("c", "prepared")+s.shardsIn("c", "sent/files"); kept != photos || copied > 0 {
			t.Errorf("the workers keep %d shards, and the coordinator has %d", kept, copied)
		}
		if sent := s.net.Sent(s.machines["c1"].host()); sent > decodedBytes/10 {
			t.Errorf("the coordinator has sent %d bytes", sent)
		}
		if _, notes := s.submitPhotos(root, "seed=8"); strings.Contains(notes, "encoded") {
			t.Errorf("a second job decodes the photos again: %s", notes)
		}
	})
}

func TestKeptPhotosSurviveKills(t *testing.T) {
	tier.From(t, tier.CI)
	want := photosModel(t, "photos")
	phases := map[string]func(*scenario){
		"decoding": func(s *scenario) {
			s.await("the first shards", func() bool { return s.shardsIn("w", "cache") >= photos/4 })
			if s.shardsIn("w", "cache") == photos {
				s.t.Error("the decoding is over")
			}
		},
		"serving": func(s *scenario) {
			s.await("the first transfers", func() bool { return s.shardsIn("w", "shards/files") > 0 })
		},
		"remaking": func(s *scenario) {
			s.await("the first transfers", func() bool { return s.shardsIn("w", "shards/files") > 0 })
			s.loseDisk(fault{who: "w4"})
			s.await("shards that were made again", func() bool { return s.shardsIn("c", "prepared") > 0 })
			if n := s.shardsIn("c", "prepared"); n > photos/2 {
				s.t.Errorf("%d shards were made again for the loss of one worker", n)
			}
		},
	}
	kills := map[string]func(s *scenario, leader string){
		"a worker":       func(s *scenario, _ string) { s.loseDisk(fault{who: "w1"}) },
		"a power supply": func(s *scenario, _ string) { s.switchOff(fault{who: "w2"}) },
		"the leader":     func(s *scenario, leader string) { s.kill(fault{who: leader}) },
		"all workers": func(s *scenario, _ string) {
			s.loseWorkers()
			s.addWorkers(2)
		},
	}
	for phase, reach := range phases {
		for victim, kill := range kills {
			t.Run(phase+"/"+victim, func(t *testing.T) {
				withPhotos(t, site{coordinators: 3, workers: 4}, func(s *scenario) {
					root, leader, queued := s.uploadPhotos("photos"), s.leaderID(), make(chan string, 1)
					go func() {
						id, _ := s.submitPhotos(root)
						queued <- id
					}()
					reach(s)
					kill(s, leader)
					s.trainsTo(<-queued, want)
				})
			})
		}
	}
}

// The client uploads to the leader, which dies before its mirror has passed on any file. The next leader must still find
// the upload, because the client only repeats its Submit RPC.
func TestUploadSurvivesTheLeaderThatReceivedIt(t *testing.T) {
	tier.From(t, tier.CI)
	want := photosModel(t, "photos")
	withPhotos(t, site{coordinators: 3, workers: 4}, func(s *scenario) {
		leader := s.leaderID()
		conf := client.Config{Security: secure.Config{Dialer: s.net.Port("10.0.3.2")}, Patience: time.Minute}
		conf.Coordinators = []string{s.peers[leader]} // A client prefers its first address.
		for id, address := range s.peers {
			if id != leader {
				conf.Coordinators = append(conf.Coordinators, address)
			}
		}
		user, err := client.New(conf)
		if err != nil {
			s.t.Error(err)
			return
		}
		s.check(s.client.Close())
		s.client = user

		root, queued := s.uploadPhotos("photos"), make(chan string, 1)
		go func() {
			id, _ := s.submitPhotos(root)
			queued <- id
		}()
		s.await("the first shard", func() bool { return s.shardsIn("w", "cache") > 0 })
		s.kill(fault{who: leader})
		s.trainsTo(<-queued, want)
	})
}

func TestKeptPhotos(t *testing.T) {
	tier.From(t, tier.CI)
	want := photosModel(t, "photos")

	t.Run("an archive is read again after a loss", func(t *testing.T) {
		want := photosModel(t, "photos.tar")
		withPhotos(t, site{coordinators: 1, workers: 4}, func(s *scenario) {
			id, notes := s.submitPhotos(s.uploadPhotos("photos.tar"), "data.train=photos.tar")
			if !strings.Contains(notes, fmt.Sprintf("keep them in %d shards", photos)) {
				t.Error(notes)
			}
			s.loseWorkers()
			s.addWorkers(1)
			s.trainsTo(id, want)

			var log strings.Builder
			s.check(s.client.Logs(s.t.Context(), id, false, func(e *pb.Event) error {
				fmt.Fprintln(&log, e.GetMessage())
				return nil
			}))
			if strings.Count(log.String(), "decode the dataset's images again") != 1 {
				t.Errorf("the job's log should explain the wait once:\n%s", &log)
			}
		})
	})

	// On a real cluster, one machine often has the files, the leader and a worker, and so loses all three at once.
	t.Run("files that were read in place may disappear as soon as the job is queued", func(t *testing.T) {
		withPhotos(t, site{coordinators: 3, workers: 4}, func(s *scenario) {
			id, _ := s.submitPhotos(s.dir)
			s.check(os.RemoveAll(filepath.Join(s.dir, "photos")))
			s.kill(fault{who: s.leaderID()})
			s.loseWorkers()
			s.addWorkers(2)
			s.trainsTo(id, want)
		})
	})

	t.Run("workers behind NAT keep nothing", func(t *testing.T) {
		withPhotos(t, site{coordinators: 1, workers: 4, nat: []string{"w1"}}, func(s *scenario) {
			id, _ := s.submitPhotos(s.uploadPhotos("photos"))
			s.trainsTo(id, want)
			if all, behind := s.shardsIn("w", "cache"), s.shardsIn("w1", "cache"); all != photos || behind > 0 {
				t.Errorf("the workers keep %d shards, of which %d are behind NAT", all, behind)
			}
		})
	})

	t.Run("the coordinator stores what small disks cannot keep", func(t *testing.T) {
		withPhotos(t, site{coordinators: 1, workers: 4, equip: func(m *machine) { m.budget = decodedBytes * 3 / 4 }}, func(s *scenario) {
			id, _ := s.submitPhotos(s.uploadPhotos("photos"))
			if kept, stored := s.shardsIn("w", "cache"), s.shardsIn("c", "sent/files"); kept == 0 || stored == 0 || kept+stored != photos {
				t.Errorf("the workers keep %d shards, and the coordinator stores %d", kept, stored)
			}
			s.trainsTo(id, want)
		})
	})
}
