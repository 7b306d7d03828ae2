package eventloop

import (
	"reflect"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

const (
	// statusTimeout is how long a reply waits for the status.
	statusTimeout = 2 * time.Second
	// statusIntervalPerGroup is the minimum interval between two statuses, per group. It limits the share of the loop's
	// time that is spent on publishing.
	statusIntervalPerGroup = 25 * time.Microsecond
	// latenessInterval is how long the loop's lateness waits for another update, so that an idle loop does not wake the
	// subscribers in each round.
	latenessInterval = time.Second
	// never stands for the time until something that is not due at all.
	never = time.Hour
)

// pendingReply is a Reply that waits until the status shows the effect of its request.
type pendingReply struct {
	protocol.Reply
	deadline time.Duration
}

// flush ends a round: it sends the messages, publishes the notices and the status, and only then answers requests,
// because their clients read the status next. It returns when to call it again. If last is set, it defers nothing.
func (l *Loop) flush(last bool) (again time.Duration) {
	l.outbox.flush()

	now := l.options.Now().Boot
	pause := time.Duration(len(l.published.Status().Groups)) * statusIntervalPerGroup
	notices, noticesDue := l.takeNotices(now, 4*pause, last)
	replies, repliesDue := l.takeReplies(now, last)
	status, statusDue := l.takeStatus(now, pause, last || len(replies) > 0)
	l.publish(now, notices, status)

	for _, r := range replies {
		l.requests.reply(r.ID, r.Result)
	}
	return min(noticesDue, repliesDue, statusDue)
}

// takeNotices returns the notices to publish now, and the time until the others are due. This node's observations of its
// groups are collected for pause, so that they can be summarized. Any other notice ends that wait.
func (l *Loop) takeNotices(now, pause time.Duration, last bool) (notices []api.Notice, due time.Duration) {
	if len(l.notices) == 0 {
		return nil, never
	}
	isUrgent := func(n api.Notice) bool { return n.Group == "" || n.Index > 0 }
	wait := l.noticesAt + pause - now
	if wait > 4*time.Millisecond && !last && !slices.ContainsFunc(l.notices, isUrgent) {
		return nil, wait
	}
	notices = api.Summarize(l.notices)
	l.notices = nil
	l.noticesAt = now
	return notices, never
}

// takeReplies returns the replies whose effect the core's status shows, and the time until the others are due anyway.
func (l *Loop) takeReplies(now time.Duration, last bool) (replies []pendingReply, due time.Duration) {
	due = never
	var waiting []pendingReply
	for _, r := range l.replies {
		if last || now >= r.deadline || l.core.Shows(r.Result.Index) {
			replies = append(replies, r)
			continue
		}
		waiting = append(waiting, r)
		due = min(due, r.deadline-now)
	}
	l.replies = waiting
	return replies, due
}

// takeStatus returns the status to publish now, or else nil and the time until a changed status is due.
func (l *Loop) takeStatus(now, pause time.Duration, urgent bool) (status *api.Status, due time.Duration) {
	if !l.unpublished {
		return nil, never
	}
	wait := l.statusAt + pause - now
	if wait >= time.Millisecond && !urgent && l.core.Digest() == l.published.Active().Digest {
		return nil, wait
	}
	l.unpublished = false
	l.statusAt = now
	return l.core.Status(), never
}

// publish passes notices and a status on. Either may be missing.
func (l *Loop) publish(now time.Duration, notices []api.Notice, status *api.Status) {
	isLatenessDue := len(l.lateness) > 0 && now-l.updateAt >= latenessInterval
	if len(notices) == 0 && status == nil && !isLatenessDue {
		return
	}
	update := Update{Notices: notices, Lateness: l.lateness}
	l.lateness = nil
	l.updateAt = now
	if status == nil {
		l.feed.publish(update)
		return
	}

	update.Snapshot = &Snapshot{Status: status, History: l.core.History(), Time: time.Now(), Deadtime: l.published.Deadtime()}
	update.Config = l.changedConfig()
	// The feed comes first, so that Feed.CatchUp covers any status that its caller has read.
	l.feed.publish(update)
	l.published.SetStatus(status)
	if update.Config != nil {
		l.published.SetActive(*update.Config, l.core.Digest())
		l.configure(update.Config)
	}
	l.published.NotifyChange()
}

// changedConfig returns the core's configuration if it is not the published one, and nil otherwise.
func (l *Loop) changedConfig() *config.Cluster {
	c := l.core.Config()
	active := l.published.Active()
	if active.Digest == l.core.Digest() && reflect.DeepEqual(active.Config, c) {
		return nil
	}
	return &c
}
