package queue

import (
	"slices"
	"testing"
)

func TestReceiverIsWokenUntilTheQueueIsEmpty(t *testing.T) {
	q := New[int]()
	for i := range 5 {
		q.Put(i)
	}
	var got []int
	for len(q.Ready()) > 0 {
		<-q.Ready()
		got = q.Take(got, 2)
	}
	if want := []int{0, 1, 2, 3, 4}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
