import java.io.ByteArrayInputStream;
import java.lang.reflect.InvocationTargetException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.HexFormat;
import java.util.Scanner;

/**
 * Prints whether ZooKeeper accepts a certificate for a host. Each line of the input has a host and a
 * certificate in hexadecimal.
 */
public final class HostNames {
    public static void main(String[] args) throws Exception {
        Class<?> type = Class.forName("org.apache.zookeeper.common.ZKHostnameVerifier");
        var constructor = type.getDeclaredConstructor();
        var verify = type.getDeclaredMethod("verify", String.class, X509Certificate.class);
        constructor.setAccessible(true);
        verify.setAccessible(true);
        CertificateFactory factory = CertificateFactory.getInstance("X.509");
        for (Scanner in = new Scanner(System.in); in.hasNext();) {
            String host = in.next();
            var encoded = new ByteArrayInputStream(HexFormat.of().parseHex(in.next()));
            try {
                verify.invoke(constructor.newInstance(), host, factory.generateCertificate(encoded));
                System.out.println(true);
            } catch (InvocationTargetException e) {
                System.out.println(false);
            }
        }
    }
}
