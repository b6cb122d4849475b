import java.net.Socket;

/** A server that connects to its test, whose port is its argument, and throws the exception that the test names. */
public class Victim {
    static void vote() {
        throw new IllegalStateException("no quorum");
    }

    static void rest(long milliseconds) {
        try {
            Thread.sleep(milliseconds);
        } catch (InterruptedException interrupt) {
            Thread.currentThread().interrupt();
        }
    }

    public static void main(String[] arguments) throws Exception {
        if (arguments[0].equals("allocate")) {
            System.out.println(new byte[1 << 30].length);
        }
        System.out.println("ready");
        Socket test = new Socket("127.0.0.1", Integer.parseInt(arguments[0]));
        int way = test.getInputStream().read();
        if (way == 'e') {
            Runtime.getRuntime().addShutdownHook(new Thread(() -> rest(500)));
            vote();
        }
        if (way == 't') {
            Thread thread = new Thread(Victim::vote);
            thread.start();
            thread.join();
        }
        if (way > 0) {
            test.getOutputStream().write(way);
        }
        rest(Long.MAX_VALUE);
    }
}
