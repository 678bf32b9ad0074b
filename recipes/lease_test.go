package recipes

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/test/harness/must"
)

func TestKeptLeaseOutlastsItsLoss(t *testing.T) {
	t.Parallel()
	ctx, c, keptDir, plainDir := testContext(t), client(t), uniquePath(t), uniquePath(t)
	kept := must.Get(NewMutex(c, keptDir, LockOptions{}).Lock(ctx))(t)
	kept.KeepUntilRelease()
	must.Get(NewMutex(c, plainDir, LockOptions{}).Lock(ctx))(t)
	assert.Equal(t, 4*time.Second/6, c.SafetyMargin(), "the server grants 20 ticks")

	c.mu.Lock()
	c.loseSession() // the session continues with the next response
	c.mu.Unlock()
	receive(t, kept.Context().Done(), "the loss")
	awaitNoChildren(t, c, plainDir)
	_, err := NewMutex(client(t), keptDir, LockOptions{}).TryLock(ctx)
	assert.ErrorIs(t, err, ErrNotAcquired)

	assert.ErrorIs(t, kept.Release(ctx), ErrLost)
	awaitNoChildren(t, c, keptDir)
}
