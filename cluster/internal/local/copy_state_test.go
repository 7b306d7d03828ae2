package local

import (
	"slices"
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

func TestGroupReportsTheOldestSampleOfItsVolumes(t *testing.T) {
	second := config.Resource{Name: "r1", Agent: "drbddisk", Args: []string{"r1"}, Replicated: true}
	for _, samples := range [][2]int64{{5, 7}, {7, 5}} {
		f := newFixture(t, volume, second, webServer)
		f.Handle(protocol.CopyReported{Storage: volume.StorageName(), Sample: samples[0]})
		f.Handle(protocol.CopyReported{Storage: second.StorageName(), Sample: samples[1]})
		if got := f.reportOf(f.group).Sampled; got != 5 {
			t.Errorf("after the samples %v, the group reports %d, want 5", samples, got)
		}
	}
}

func TestOnlyReplicatedStorageHasACopyState(t *testing.T) {
	f := newFixture(t, sharedDisk)
	f.Handle(protocol.CopyReported{Storage: sharedDisk.StorageName(), CopyState: protocol.CopyState{Unfit: "outdated"}})
	if unfit := f.reportOf(f.group).CopyState.Unfit; unfit != "" {
		t.Errorf("a shared disk is reported as unfit: %s", unfit)
	}
}

func TestACopyIsLoggedOnlyForItsOwnResource(t *testing.T) {
	f := newFixture(t, volume, sharedDisk)
	f.setResources(resourceStopped)
	for _, storage := range []string{"other storage", sharedDisk.StorageName()} {
		f.Handle(protocol.CopyReported{Storage: storage, CopyState: protocol.CopyState{Unfit: "outdated"}})
		if notes := take[protocol.Note](f); len(notes) > 0 {
			t.Errorf("a report on %s logs %v", storage, notes)
		}
	}
}

func TestWhichChangesOfACopyAreLogged(t *testing.T) {
	type notice struct {
		level api.NoticeLevel
		kind  api.NoticeKind
	}
	var (
		unknown  = protocol.CopyState{}
		inSync   = protocol.CopyState{PeerUpToDate: true}
		sole     = protocol.CopyState{Sole: "disconnected"}
		outdated = protocol.CopyState{Unfit: "outdated"}
		diskless = protocol.CopyState{Unfit: "diskless"}
	)
	for _, c := range []struct {
		sentence      string
		phase         resourcePhase
		before, after protocol.CopyState
		want          []notice
	}{
		{"the loss of the peer pins the group", resourceRunning, inSync, sole, []notice{{api.LevelWarn, api.NoticePinned}}},
		{"a peer that has caught up frees the group", resourceRunning, sole, inSync, []notice{{api.LevelInfo, api.NoticePinned}}},
		{"an unknown state does not free the group", resourceRunning, sole, unknown, nil},
		{"a standby becomes unfit", resourceStopped, inSync, outdated, []notice{{api.LevelWarn, api.NoticeUnfit}}},
		{"a standby becomes fit again", resourceStopped, outdated, inSync, []notice{{api.LevelInfo, api.NoticeUnfit}}},
		{"a standby that stays unfit logs nothing", resourceStopped, outdated, diskless, nil},
		{"a standby that stays fit logs nothing", resourceStopped, unknown, inSync, nil},
	} {
		f := newFixture(t, volume)
		f.setResources(c.phase)
		f.copies[volume.StorageName()] = copySample{CopyState: c.before}
		f.Handle(protocol.CopyReported{Storage: volume.StorageName(), CopyState: c.after})
		var got []notice
		for _, e := range take[protocol.Note](f) {
			got = append(got, notice{e.Note.Level, e.Note.Kind})
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.sentence, got, c.want)
		}
	}
}

func TestOnlyRunningStorageReportsTheSoleCopy(t *testing.T) {
	for phase, want := range map[resourcePhase]bool{resourceRunning: true, resourceStopped: false} {
		lr := localResource{def: volume, phase: phase}
		if got, _ := lr.copyReport(protocol.CopyState{Sole: "disconnected"}); got.Sole != want {
			t.Errorf("%v: Sole is %v, want %v", lr.state(), got.Sole, want)
		}
	}
}

func TestWhenAGroupServesItsStorage(t *testing.T) {
	running := func(r config.Resource) *localResource { return &localResource{def: r, phase: resourceRunning} }
	stopped := func(r config.Resource) *localResource { return &localResource{def: r, phase: resourceStopped} }
	unplugged := &localResource{def: virtualIP, phase: resourceRunning, softFailure: "no carrier"}
	for _, c := range []struct {
		sentence  string
		resources []*localResource
		want      bool
	}{
		{"a shared disk needs no address", []*localResource{running(sharedDisk)}, true},
		{"a replicated volume needs no address", []*localResource{running(volume)}, true},
		{"the group must have storage", []*localResource{running(virtualIP), running(webServer)}, false},
		{"all storage must run", []*localResource{running(volume), stopped(sharedDisk)}, false},
		{"the address must run", []*localResource{running(volume), stopped(virtualIP)}, false},
		{"the address must have a carrier", []*localResource{running(volume), unplugged}, false},
		{"one usable address is enough", []*localResource{running(volume), running(virtualIP), unplugged}, true},
	} {
		lg := localGroup{resources: c.resources}
		if got := lg.servesStorage(); got != c.want {
			t.Errorf("%s: got %v, want %v", c.sentence, got, c.want)
		}
	}
}

func TestWhenAGroupIsServedThroughThePeer(t *testing.T) {
	second := config.Resource{Name: "r1", Agent: "drbddisk", Args: []string{"r1"}, Replicated: true}
	var (
		diskless = protocol.CopyState{ThroughPeer: true}
		inSync   = protocol.CopyState{PeerUpToDate: true}
		sole     = protocol.CopyState{Sole: "disconnected"}
	)
	for _, c := range []struct {
		sentence      string
		first, second protocol.CopyState
		want          bool
	}{
		{"no volume has a disk", diskless, diskless, true},
		{"one volume has no disk, and the other is in sync", diskless, inSync, true},
		{"the peer lacks the data of one volume", diskless, sole, false},
		{"all volumes have their disks", inSync, inSync, false},
	} {
		f := newFixture(t, volume, second, webServer)
		f.copies[volume.StorageName()] = copySample{CopyState: c.first}
		f.copies[second.StorageName()] = copySample{CopyState: c.second}
		if got := f.servesThroughPeer(f.group); got != c.want {
			t.Errorf("%s: got %v, want %v", c.sentence, got, c.want)
		}
	}
}
