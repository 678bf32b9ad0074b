import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import javax.security.auth.x500.X500Principal;

/** Reads names from lines in hexadecimal digits: "der ..." or "text ...". Writes getName() of each. */
public class Names {
    public static void main(String[] args) throws IOException {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream out = new PrintStream(System.out, false, "UTF-8");
        for (String line; (line = in.readLine()) != null; ) {
            String[] parts = line.split(" ", 2);
            byte[] bytes = HexFormat.of().parseHex(parts[1]);
            String name;
            try {
                X500Principal p = parts[0].equals("der")
                    ? new X500Principal(bytes) : new X500Principal(new String(bytes, StandardCharsets.UTF_8));
                name = "ok " + HexFormat.of().formatHex(p.getName().getBytes(StandardCharsets.UTF_8));
            } catch (IllegalArgumentException e) {
                name = "error " + e;
            }
            out.println(name.replace('\n', ' '));
        }
        out.flush();
    }
}
