import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.kv.GetResponse;
import io.etcd.jetcd.kv.TxnResponse;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.DeleteOption;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.LeaseOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import io.etcd.jetcd.watch.WatchEvent;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;

/**
 * Uses jetcd with the servers in the arguments. The input lines "before" and "after" start the steps
 * before and after the leader is killed. For each, it prints one line with the results or an error.
 */
public final class Jetcd {
    private static final int WRITES = 20;

    private final Client a;
    private final Client b;
    private final Set<String> watched = new LinkedHashSet<>();
    private long lastWatched;
    private String wrong = "";
    private volatile String lastError = "none";
    private final AtomicInteger renewals = new AtomicInteger();
    private long session;
    private ByteSequence lock;
    private CompletableFuture<ByteSequence> waiting;
    private Watch.Watcher watcher;

    private Jetcd(String[] endpoints) {
        a = Client.builder().endpoints(endpoints).build();
        b = Client.builder().endpoints(endpoints).build();
    }

    public static void main(String[] args) throws Exception {
        Jetcd j = new Jetcd(args);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String out;
            try {
                out = line.equals("before") ? j.before() : j.after();
            } catch (Exception | AssertionError e) {
                e.printStackTrace();
                out = "FAIL " + e;
            }
            System.out.println(out.replace('\n', ' '));
        }
        System.exit(0);
    }

    private String before() throws Exception {
        return keys() + "; " + transactions() + "; " + leases() + "; " + election() + "; " + hold() + "; " + write("before");
    }

    /** Checks that the watch, the lease and the lock have survived. */
    private String after() throws Exception {
        String written = write("after");
        int n = renewals.get();
        await(() -> renewals.get() > n);
        var left = retry(() -> a.getLeaseClient().timeToLive(session, LeaseOption.builder().withAttachedKeys().build()));
        check(left.getTTL() > 0 && left.getGrantedTTL() == 12);
        check(!waiting.isDone());
        retry(() -> a.getLockClient().unlock(lock));
        ByteSequence second = waiting.get(20, TimeUnit.SECONDS);
        retry(() -> b.getLockClient().unlock(second));
        watcher.close();
        return written + "; lease has " + left.getKeys().size() + " keys; " + keys() + "; " + transactions() + "; " + leases() + "; " + election();
    }

    private String keys() throws Exception {
        var kv = a.getKVClient();
        retry(() -> kv.delete(bytes("k/"), DeleteOption.builder().isPrefix(true).build()));
        for (String name : List.of("k/a", "k/c", "k/b")) {
            retry(() -> kv.put(bytes(name), bytes("1")));
        }
        long revision = retry(() -> kv.put(bytes("k/b"), bytes("2"), PutOption.builder().withPrevKV().build())).getHeader().getRevision();
        GetResponse sorted = retry(() -> b.getKVClient().get(bytes("k/"), GetOption.builder().isPrefix(true).withLimit(2)
            .withSortField(GetOption.SortTarget.KEY).withSortOrder(GetOption.SortOrder.DESCEND).build()));
        GetResponse old = retry(() -> b.getKVClient().get(bytes("k/b"), GetOption.builder().withRevision(revision - 1).build()));
        var gone = retry(() -> kv.delete(bytes("k/c"), DeleteOption.builder().withPrevKV(true).build()));
        return "keys " + show(sorted.getKvs()) + " of " + sorted.getCount() + " more " + sorted.isMore() + ", before " + show(old.getKvs())
            + ", deleted " + gone.getDeleted() + " " + show(gone.getPrevKvs());
    }

    private String transactions() throws Exception {
        var kv = a.getKVClient();
        retry(() -> kv.put(bytes("t"), bytes("x")));
        List<String> seen = new ArrayList<>();
        for (String want : List.of("x", "none")) {
            TxnResponse r = retry(() -> kv.txn()
                .If(new Cmp(bytes("t"), Cmp.Op.EQUAL, CmpTarget.value(bytes(want))), new Cmp(bytes("none"), Cmp.Op.EQUAL, CmpTarget.version(0)))
                .Then(Op.put(bytes("t"), bytes("y"), PutOption.DEFAULT), Op.get(bytes("t"), GetOption.DEFAULT))
                .Else(Op.get(bytes("t"), GetOption.DEFAULT)).commit());
            seen.add(r.isSucceeded() + " " + r.getPutResponses().size() + " " + show(r.getGetResponses().get(0).getKvs()));
        }
        return "transactions " + seen;
    }

    private String leases() throws Exception {
        long id = retry(() -> a.getLeaseClient().grant(60)).getID();
        retry(() -> a.getKVClient().put(bytes("l/1"), bytes("v"), PutOption.builder().withLeaseId(id).build()));
        int attached = retry(() -> b.getLeaseClient().timeToLive(id, LeaseOption.builder().withAttachedKeys().build())).getKeys().size();
        a.getLeaseClient().revoke(id).get(10, TimeUnit.SECONDS);
        long count = retry(() -> b.getKVClient().get(bytes("l/1"))).getCount();
        String refused = "nothing";
        try {
            b.getLeaseClient().revoke(id).get(10, TimeUnit.SECONDS);
        } catch (ExecutionException e) {
            refused = e.getCause().getMessage();
        }
        return "lease with " + attached + " keys, revoked " + count + ", again: " + refused;
    }

    private String election() throws Exception {
        long id = retry(() -> a.getLeaseClient().grant(60)).getID();
        var won = retry(() -> a.getElectionClient().campaign(bytes("e"), id, bytes("me")));
        String leader = show(List.of(retry(() -> b.getElectionClient().leader(bytes("e"))).getKv()));
        retry(() -> a.getElectionClient().resign(won.getLeader()));
        return "elected " + leader.endsWith("=me");
    }

    /** Opens a watch, a lease with keep-alive, a lock, and a request that waits for it. */
    private String hold() throws Exception {
        long revision = retry(() -> a.getKVClient().get(bytes("w/"))).getHeader().getRevision();
        WatchOption option = WatchOption.builder().isPrefix(true).withRevision(revision + 1).build();
        watcher = b.getWatchClient().watch(bytes("w/"), option, response -> {
            synchronized (watched) {
                for (WatchEvent e : response.getEvents()) {
                    if (e.getKeyValue().getModRevision() <= lastWatched) {
                        wrong = "revision " + e.getKeyValue().getModRevision() + " after " + lastWatched;
                    }
                    lastWatched = e.getKeyValue().getModRevision();
                    watched.add(show(List.of(e.getKeyValue())));
                }
            }
        }, e -> lastError = e.toString()); // jetcd reports a lost connection and reconnects
        session = retry(() -> a.getLeaseClient().grant(12)).getID();
        a.getLeaseClient().keepAlive(session, Observers.<LeaseKeepAliveResponse>observer(r -> renewals.incrementAndGet()));
        lock = retry(() -> a.getLockClient().lock(bytes("lock"), session)).getKey();
        long other = retry(() -> b.getLeaseClient().grant(60)).getID();
        waiting = CompletableFuture.supplyAsync(() -> {
            try {
                return retry(() -> b.getLockClient().lock(bytes("lock"), other)).getKey();
            } catch (Exception e) {
                throw new IllegalStateException(e);
            }
        });
        await(() -> retry(() -> b.getKVClient().get(bytes("lock/"), GetOption.builder().isPrefix(true).build())).getCount() == 2);
        await(() -> renewals.get() > 0);
        return "held";
    }

    /** Writes keys, and waits until the watch has reported all of them. */
    private String write(String name) throws Exception {
        Set<String> want = new LinkedHashSet<>();
        for (int i = 0; i < WRITES; i++) {
            String key = "w/" + name + i;
            retry(() -> a.getKVClient().put(bytes(key), bytes("v")));
            want.add(key + "=v");
        }
        await(() -> {
            synchronized (watched) {
                return watched.containsAll(want) || !wrong.isEmpty();
            }
        });
        synchronized (watched) {
            check(wrong.isEmpty());
            return "watched " + watched.size();
        }
    }

    private static ByteSequence bytes(String s) {
        return ByteSequence.from(s, StandardCharsets.UTF_8);
    }

    private static String show(List<KeyValue> kvs) {
        return kvs.stream().map(kv -> kv.getKey() + "=" + kv.getValue()).collect(Collectors.joining(" "));
    }

    private void check(boolean ok) {
        if (!ok) {
            throw new AssertionError(wrong);
        }
    }

    private void await(Callable<Boolean> f) throws Exception {
        long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(25);
        while (!f.call()) {
            if (System.nanoTime() > end) {
                throw new TimeoutException("last error of the watch: " + lastError);
            }
            Thread.sleep(20);
        }
    }

    /** Repeats a request while the servers may have no leader. */
    private static <T> T retry(Callable<CompletableFuture<T>> f) throws Exception {
        long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(25);
        while (true) {
            CompletableFuture<T> asked = f.call();
            try {
                return asked.get(15, TimeUnit.SECONDS);
            } catch (ExecutionException | TimeoutException e) {
                if (System.nanoTime() > end) {
                    throw e;
                }
                Thread.sleep(50);
            }
        }
    }
}
