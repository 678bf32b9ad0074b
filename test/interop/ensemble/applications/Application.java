import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.stream.IntStream;

/**
 * Runs an application with an active and a standby server, and works with it. Each folder has one
 * subclass, named Driver. The argument has the addresses of the ensemble. The network must have
 * only loopback and no other users, because the ports are fixed. A step responds as follows, or
 * with "error" and the reason.
 *
 * <pre>
 * start         starts the application and the work; responds with "ok"
 * acknowledged  the units of work that the application has acknowledged
 * failures      the attempts at work that have failed
 * active        the name of the active server
 * kill NAME     kills the processes of a server; responds with "ok"
 * lost          stops the work; responds with the acknowledged units that are missing, as a list
 * </pre>
 */
public abstract class Application {
    /** The names of the two servers, which are also their ports. */
    static final String FIRST = "14101", SECOND = "14102";
    static final int SESSION_MILLIS = 20_000; // applicationSession in the test
    static String ensemble;

    private final Map<String, List<Process>> processes = new HashMap<>();
    private final Thread worker = new Thread(this::workUntilStopped);
    private volatile int acknowledged, failures;
    private volatile boolean stopping;
    private volatile Error failure;

    /** Starts the application, and waits until FIRST is active and SECOND stands by. */
    abstract void start() throws Exception;

    /**
     * Does one unit of work, which must write znodes. After an Exception the unit is repeated, as
     * requests may fail while a server restarts. An Error fails the test.
     */
    abstract void work(int unit) throws Exception;

    /** Returns the name of the active server, according to the application. */
    abstract String active() throws Exception;

    /** Returns the units that the application has, out of so many acknowledged ones. */
    abstract Set<Integer> stored(int units) throws Exception;

    public static void main(String[] args) throws Exception {
        PrintStream responses = System.out;
        System.setOut(System.err);
        ensemble = args[0];
        write("log4j.properties", """
                log4j.rootLogger=INFO,out
                log4j.appender.out=org.apache.log4j.ConsoleAppender
                log4j.appender.out.layout=org.apache.log4j.PatternLayout
                log4j.appender.out.layout.ConversionPattern=%d{ABSOLUTE} %p %c{1} %m%n
                """);
        var driver = (Application) Class.forName("Driver").getConstructor().newInstance();
        var steps = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = steps.readLine()) != null; ) {
            try {
                responses.println(driver.step(line.split(" ")));
            } catch (Throwable e) {
                e.printStackTrace();
                responses.println("error " + e.toString().replace('\n', ' '));
            }
        }
        for (String name : driver.processes.keySet()) driver.kill(name);
        Runtime.getRuntime().halt(0);
    }

    private Object step(String[] words) throws Exception {
        if (failure != null) throw failure;
        switch (words[0]) {
            case "start":
                start();
                worker.start();
                return "ok";
            case "acknowledged":
                return acknowledged;
            case "failures":
                return failures;
            case "active":
                return active();
            case "kill":
                kill(words[1]);
                return "ok";
            case "lost":
                stopping = true;
                worker.join();
                if (failure != null) throw failure;
                Set<Integer> stored = stored(acknowledged);
                return IntStream.range(0, acknowledged).filter(unit -> !stored.contains(unit))
                        .boxed().toList();
            default:
                throw new IllegalArgumentException(words[0]);
        }
    }

    private void workUntilStopped() {
        while (!stopping && failure == null) {
            try {
                Thread.sleep(100); // limits the rate
                work(acknowledged);
                acknowledged++;
            } catch (Exception e) {
                failures++;
                System.err.println("unit " + acknowledged + " failed: " + e);
            } catch (Error e) {
                failure = e;
            }
        }
    }

    private void kill(String name) throws InterruptedException {
        for (Process p : processes.get(name)) p.destroyForcibly();
        for (Process p : processes.get(name)) p.waitFor();
    }

    /**
     * Starts a process of the named server, with the options of this JVM. The system property
     * "server" has the name. The output goes to NAME-CLASS.log.
     */
    Process launch(String name, Class<?> main, String... args) throws IOException {
        List<String> command = new ArrayList<>(List.of("java", "-Dserver=" + name));
        command.addAll(ManagementFactory.getRuntimeMXBean().getInputArguments());
        command.addAll(List.of("-cp", System.getProperty("java.class.path")));
        command.addAll(List.of(Child.class.getName(), main.getName()));
        command.addAll(List.of(args));
        Process p = new ProcessBuilder(command).redirectErrorStream(true)
                .redirectOutput(new File(name + "-" + main.getSimpleName() + ".log")).start();
        processes.computeIfAbsent(name, n -> new ArrayList<>()).add(p);
        return p;
    }

    /** Runs a command of the application to its end. */
    void run(String name, Class<?> main, String... args) throws Exception {
        if (launch(name, main, args).waitFor() != 0) throw new IOException(main + " has failed");
    }

    /** Runs a main class until its standard input ends, so that it cannot outlive the driver. */
    public static class Child {
        public static void main(String[] args) throws Exception {
            Thread guard = new Thread(() -> {
                try {
                    System.in.transferTo(OutputStream.nullOutputStream());
                } catch (IOException e) {
                    e.printStackTrace();
                }
                Runtime.getRuntime().halt(1);
            });
            guard.setDaemon(true);
            guard.start();
            Object rest = Arrays.copyOfRange(args, 1, args.length);
            Class.forName(args[0]).getMethod("main", String[].class).invoke(null, rest);
        }
    }

    /** Polls until a condition holds, or a process has failed. The test limits the time. */
    void await(String what, Callable<Boolean> condition) throws InterruptedException {
        for (; ; Thread.sleep(500)) {
            processes.forEach((name, own) -> {
                if (own.stream().anyMatch(p -> !p.isAlive() && p.exitValue() != 0)) {
                    throw new IllegalStateException("a process of " + name + " has failed");
                }
            });
            try {
                if (condition.call()) return;
                System.err.println("waiting for " + what);
            } catch (Exception e) {
                System.err.println("waiting for " + what + ": " + e);
            }
        }
    }

    /** Writes a file in the working directory, which is on the class path. */
    static void write(String name, String text) throws IOException {
        Path file = Path.of(name).toAbsolutePath();
        Files.createDirectories(file.getParent());
        Files.writeString(file, text);
    }

    /** Writes lines of the form key=value as one of Hadoop's configuration files. */
    static void writeSite(String name, String lines) throws IOException {
        String property = "<property><name>$1</name><value>$2</value></property>";
        write(name, "<configuration>\n" + lines.replaceAll("(?m)^([^=\n]+)=(.*)$", property)
                + "</configuration>\n");
    }
}
